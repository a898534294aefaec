"""The state of idempotent and transactional producers, which derives from the batches."""
