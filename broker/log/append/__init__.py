"""What is checked and decided before batches are appended."""
