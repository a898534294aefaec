name: Proposal
description: Propose a feature, or a change of a default.
labels: [enhancement]
body:
  - type: textarea
    id: problem
    attributes:
      label: The task
      description: What are you trying to do, and what stops you today?
    validations:
      required: true
  - type: textarea
    id: proposal
    attributes:
      label: The proposal
      description: Show the command, the setting or the code as you would like to write it.
    validations:
      required: true
  - type: textarea
    id: effects
    attributes:
      label: Effects on existing programs
      description: What does Apache Kafka do? Would a program that works today behave differently?
