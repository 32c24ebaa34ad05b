# Looks for known vulnerabilities in the packages of the image. This workflow has never run on GitHub.
name: audit
on:
  schedule:
    - cron: "43 5 * * 1"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13" # as in the image
      - run: python -m pip install pip-audit
      - run: python -m pip_audit --strict --require-hashes --disable-pip --requirement requirements.lock
