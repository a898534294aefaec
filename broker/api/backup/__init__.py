"""The private APIs that `blumfeld backup` and `blumfeld restore` use."""
