"""What the commands and the console share to manage ACLs, users and quotas."""
