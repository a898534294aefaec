"""`run`: a worker that gives each record of a consumer group, or each job of a queue, to a handler.

`Runs` starts a `Worker`, which takes records from a `Source`. The source's `Scheduler` decides which job runs next, and
what follows a failure. `RunStatus` has the counts and the rule of health. The sources are `GroupSource`, and
`QueueSource` in `client/share`.
"""
