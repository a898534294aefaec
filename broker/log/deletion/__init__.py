"""The one way in which records leave a log: the reasons, the operations, and the copies that are set aside."""
