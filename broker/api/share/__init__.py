"""The handlers of the share group APIs (KIP-932). `setup` builds them, when `lazy` first needs them."""
