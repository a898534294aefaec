"""Full, slow and lost disks, and the deletion of records."""
