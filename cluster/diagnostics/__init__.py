"""What a process reports about itself: metrics, and log lines that are safe and limited."""
