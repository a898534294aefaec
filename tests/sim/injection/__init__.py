"""Fault schedules, their injection, and their shrinking."""
