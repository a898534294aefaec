"""The member of a share group (KIP-932). Start with `consumer`."""
