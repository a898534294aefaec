"""What our HTTP servers share: access checks, arguments, and limits on connections."""
