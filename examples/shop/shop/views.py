"""The web service. It writes only to PostgreSQL, so it keeps taking orders while the cluster is down."""

from functools import cache

from django.conf import settings
from django.db import transaction
from django.http import HttpRequest, JsonResponse
from django.urls import path
from django.views.decorators.http import require_POST
from pydantic import BaseModel, Field, ValidationError

from blumfeld import Avro, load_settings
from blumfeld.sync import Table
from shop.events import Email, OrderPlaced, Price
from shop.models import Order, Outbox, Total
from shop.outbox import publish


class Purchase(BaseModel):
    customer: str = Field(pattern=r"^\w{1,64}$")
    product: str
    card: str = ""


class PaymentDeclined(Exception):
    pass


@cache
def prices() -> Table[bytes, Price]:
    clients = load_settings()
    return Table(clients.consumer, "prices", value_deserializer=Avro(clients.registry, Price))


@require_POST
def place_order(request: HttpRequest) -> JsonResponse:
    try:
        purchase = Purchase.model_validate_json(request.body)
    except ValidationError as error:
        return JsonResponse({"error": str(error)}, status=400)
    if (price := prices().get(purchase.product)) is None:
        return JsonResponse({"error": "there is no such product"}, status=404)
    customer, address = purchase.customer, f"{purchase.customer}@example.com"
    try:
        with transaction.atomic():
            order = Order.objects.create(customer=customer, cents=price.cents)
            publish("orders", customer, OrderPlaced(id=order.id, customer=customer, cents=order.cents))
            publish("emails", customer, Email(to=address, subject=f"Receipt for order {order.id}"))
            publish("emails", customer, Email(to=address, subject=f"How was order {order.id}?"), settings.REVIEW_DELAY)
            # A failure after `publish` rolls back the order and its records.
            if purchase.card == "declined":
                raise PaymentDeclined
    except PaymentDeclined:
        return JsonResponse({"error": "the payment was declined"}, status=402)
    return JsonResponse({"id": order.id, "cents": order.cents}, status=201)


@require_POST
def set_price(request: HttpRequest, product: str) -> JsonResponse:
    try:
        price = Price.model_validate_json(request.body)
    except ValidationError as error:
        return JsonResponse({"error": str(error)}, status=400)
    publish("prices", product, price)
    return JsonResponse(price.model_dump(), status=202)


def list_prices(request: HttpRequest) -> JsonResponse:
    return JsonResponse({product.decode(): price.cents for product, price in prices().items()})


def list_totals(request: HttpRequest) -> JsonResponse:
    return JsonResponse(dict(Total.objects.values_list("customer", "cents")))


def health(request: HttpRequest) -> JsonResponse:
    set_aside, trouble = dict(Outbox.objects.exclude(error="").values_list("id", "error")[:100]), prices().trouble
    report = {"set_aside": set_aside, "prices": trouble and str(trouble)}
    return JsonResponse(report, status=503 if set_aside or trouble else 200)


urlpatterns = [
    path("orders", place_order),
    path("prices", list_prices),
    path("prices/<str:product>", set_price),
    path("totals", list_totals),
    path("health", health),
]
