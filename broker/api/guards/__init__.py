"""Authorization for each API. `table` lists the guards of all APIs."""
