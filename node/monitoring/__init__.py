"""A node's metrics port. A separate monitor process serves it, so that HTTP and text formatting never delay a role."""
