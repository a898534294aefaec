"""`Consumer.run`: the loop that gives each record to a handler, concurrently and in order."""
