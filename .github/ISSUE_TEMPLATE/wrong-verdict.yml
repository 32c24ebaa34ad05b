name: Wrong verdict
description: Sigward denied, or warned about, an image that meets your policy.
body:
  - type: markdown
    attributes:
      value: >-
        **If Sigward admitted an image that it should have denied, do not open an issue.** That is a vulnerability, so report it
        privately, as [SECURITY.md](../blob/main/SECURITY.md#report-a-vulnerability) describes. The same goes for a denial that one
        user can cause for the workloads of others.
  - type: checkboxes
    id: not-a-vulnerability
    attributes:
      label: Before you start
      options:
        - label: This report is not about an image that was wrongly admitted.
          required: true
        - label: I have removed credentials and private names from what I paste.
          required: true
  - type: textarea
    id: message
    attributes:
      label: Sigward's message
      description: Paste the whole refusal or warning. If you can, add the output of `sigward explain IMAGE`.
      render: text
    validations:
      required: true
  - type: textarea
    id: expected
    attributes:
      label: Why should the image pass?
      description: Say how it was signed or attested, with the commands and the versions of the tools.
    validations:
      required: true
  - type: textarea
    id: policy
    attributes:
      label: The policy
      render: yaml
    validations:
      required: true
  - type: input
    id: versions
    attributes:
      label: Versions
      description: The output of `sigward --version`, the version of Kubernetes, and the product that runs your registry or mirror.
    validations:
      required: true
