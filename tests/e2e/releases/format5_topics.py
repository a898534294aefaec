"""The topics that format 5 holds."""

from tests.e2e.releases.stored import numbered

IN_STORE = {"orders": ['0 ={"id":7}'], "tiered": [*numbered(1, 9), "9 =aborted", "11 =11"]}
ON_DISK = {
    "events": numbered(0, 9),
    "trimmed": numbered(4, 9),
    "users": ["2 c=1", "4 a=2", "5 b=", "7 d=1", "9 c=aborted"],
}
