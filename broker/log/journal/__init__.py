"""The write journal of a log directory: one file, whose one sync makes the small appends to all logs durable."""
