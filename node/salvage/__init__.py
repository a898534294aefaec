"""`blumfeld salvage`: recovering data after disks were lost."""
