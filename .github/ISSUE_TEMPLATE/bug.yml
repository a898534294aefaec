name: Bug
description: Blumfeld does something wrong. Report a vulnerability in private instead, as CONTRIBUTING.md describes.
labels: [bug]
body:
  - type: textarea
    id: steps
    attributes:
      label: Steps
      description: The commands or the program that show the bug, if possible on a cluster of `blumfeld up`.
    validations:
      required: true
  - type: textarea
    id: result
    attributes:
      label: What happened, and what you expected
      description: If you have tried the same on Apache Kafka or on an earlier release, say what happened there.
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: Output of `blumfeld --version`
    validations:
      required: true
  - type: input
    id: client
    attributes:
      label: Client library and version
  - type: textarea
    id: logs
    attributes:
      label: Logs
      description: The output of `blumfeld cluster status`, and the nodes' warnings. Remove passwords and private data.
      render: text
