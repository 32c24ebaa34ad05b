# Save as .github/workflows/rescan.yml, and set the values in `env` and the image.
# The secret CLUSTERS is a kubeconfig with the roles of rescan-cronjob.yaml. Its current context supplies the policies.
name: rescan
env:
  OLDER_THAN: 15d # longer than the longest maxAge of any cluster that uses these images
  PREFIX: registry.example.com/shop/
  CONTEXTS: production staging
  EXTRA_IMAGES: ""
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
concurrency: rescan
permissions: {}
jobs:
  rescan:
    runs-on: ubuntu-24.04
    timeout-minutes: 1200 # GitHub's own runners stop after 6 hours. For a longer run, use one of yours
    container:
      image: registry.example.com/tools/rescan:1
      options: --user 0 # the runner's directories do not belong to the image's user
      credentials:
        username: ${{ vars.REGISTRY_USER }}
        password: ${{ secrets.REGISTRY_PASSWORD }}
    steps:
      - name: Scan, attest and prune
        env:
          CLUSTERS: ${{ secrets.CLUSTERS }}
          REGISTRY_USER: ${{ vars.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
          SCANNER_KEY: ${{ secrets.SCANNER_KEY }}
          COSIGN_PASSWORD: ${{ secrets.COSIGN_PASSWORD }}
        run: |
          KUBECONFIG=$(mktemp) DOCKER_CONFIG=$(mktemp -d)
          export KUBECONFIG DOCKER_CONFIG
          printf %s "$CLUSTERS" > "$KUBECONFIG"
          printf %s "$REGISTRY_PASSWORD" | crane auth login "${PREFIX%%/*}" --username "$REGISTRY_USER" --password-stdin
          rescan --key env://SCANNER_KEY
