"""What the tests of an application do to a cluster. The commands and `blumfeld.testing` share it."""
