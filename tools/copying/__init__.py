"""What backups, restores, the mirror, replays and salvage share: their requests, and the checks of what they copy."""
