"""Python imports this at the start of each process of the soak."""

import census

census.install()
