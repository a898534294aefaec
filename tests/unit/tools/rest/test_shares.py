"""One user cannot take all of a shared limit."""

import pytest

from tools.rest.errors import RestError
from tools.rest.shares import Shares


def test_others_get_a_small_share_beside_a_user_at_the_limit_and_the_total_is_bounded():
    shares = Shares(200, "too many")
    shares.take("eve", 200)
    for user in "abcde":
        shares.take(user, 10)
        with pytest.raises(RestError, match="too many"):
            shares.take(user)
    for user in ("eve", "f"):
        with pytest.raises(RestError):
            shares.take(user)
    shares.give_back("eve", 200)
    shares.take("a", 150)
