"""The values of the topics. blumfeld.yaml derives their schemas from these models."""

from pydantic import BaseModel


class OrderPlaced(BaseModel):
    id: int
    customer: str
    cents: int


class Email(BaseModel):
    to: str
    subject: str


class Price(BaseModel):
    cents: int


MODELS: dict[str, type[BaseModel]] = {"orders": OrderPlaced, "emails": Email, "prices": Price}
