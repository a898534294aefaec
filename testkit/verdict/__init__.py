"""`blumfeld run --chaos`: runs a program through scenarios, and judges whether it loses or doubles records."""
