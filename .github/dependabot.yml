# Proposes updates of the workflows' actions. The lock files are renewed with `make lock`, and checked by the workflow `audit`.
version: 2
updates:
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
