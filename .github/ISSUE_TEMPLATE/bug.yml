name: Bug report
description: Apiary does not do what its documentation says.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: Issues are public. Remove keys, tokens and private messages from what you paste.
  - type: textarea
    attributes:
      label: What happened?
      description: Give the steps, what you expected, and what you saw instead.
    validations: {required: true}
  - type: input
    attributes:
      label: Version
      description: The output of `apiary version`, and the client that you used.
    validations: {required: true}
  - type: dropdown
    attributes:
      label: Deployment
      options: [All-in-one, Helm chart, Compose, Local cluster, Other]
  - type: textarea
    attributes:
      label: Diagnostics
      description: The output of `apiary doctor`, and any related log lines.
      render: text
