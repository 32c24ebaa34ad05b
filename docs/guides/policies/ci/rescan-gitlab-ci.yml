# Include this file in .gitlab-ci.yml, set the variables there under the same key, and add a nightly pipeline schedule.
# Define these protected CI/CD variables: REGISTRY_USER, REGISTRY_PASSWORD, COSIGN_PASSWORD, and the files SCANNER_KEY and
# KUBECONFIG. The kubeconfig needs the roles of rescan-cronjob.yaml, and its current context supplies the policies.
# The runner needs DOCKER_AUTH_CONFIG to pull a private image. Every schedule of the project starts this job.
rescan:
  variables:
    OLDER_THAN: 15d # longer than the longest maxAge of any cluster that uses these images
    PREFIX: registry.example.com/shop/
    CONTEXTS: production staging
    EXTRA_IMAGES: ""
    RESCAN_IMAGE: registry.example.com/tools/rescan:1
    GIT_STRATEGY: none
  stage: deploy
  needs: []
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  image: {name: $RESCAN_IMAGE, entrypoint: [""]}
  resource_group: rescan
  timeout: 20h
  script:
    - |
      HOME=$(mktemp -d) DOCKER_CONFIG=$(mktemp -d)
      export HOME DOCKER_CONFIG
      printf %s "$REGISTRY_PASSWORD" | crane auth login "${PREFIX%%/*}" --username "$REGISTRY_USER" --password-stdin
      rescan --key "$SCANNER_KEY"
