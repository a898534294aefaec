"""`blumfeld apply` and `export`. `command.py` declares them; `run.py` implements them and is imported lazily."""
