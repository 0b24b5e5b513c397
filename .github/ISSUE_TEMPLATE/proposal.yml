name: Proposal
description: Apiary should do something differently.
labels: [enhancement]
body:
  - type: textarea
    attributes:
      label: What are you trying to do?
      description: Describe the task, and what stands in the way today.
    validations: {required: true}
  - type: textarea
    attributes:
      label: What would you change?
