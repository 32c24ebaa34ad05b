name: Feature request
description: Sigward cannot do something that you need.
body:
  - type: textarea
    id: goal
    attributes:
      label: What do you want to achieve?
      description: Describe the task, and who has it. For a policy, say which images should be admitted, and which denied.
    validations:
      required: true
  - type: textarea
    id: today
    attributes:
      label: What do you do today?
      description: Name your workaround, or the tool that does it for you.
  - type: textarea
    id: proposal
    attributes:
      label: How could it look?
      description: An example of the policy, command or chart values helps, but is not required.
