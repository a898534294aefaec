"""The one way in which records leave a log: the reasons, the operations, and what is kept for `salvage`."""
