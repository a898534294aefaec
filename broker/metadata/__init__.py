"""The broker's view of the cluster metadata, and its connection to the controllers."""
