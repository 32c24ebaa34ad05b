# Operators that compare the image of a live Pod with the name that they wrote. `operators.py` describes the fields.
# The entries come from the operators' source code and bug reports. Only CloudNativePG was run with Sigward, and the list is incomplete.
# After a change, run `make generate`, which writes the table in docs/explanation/pinning.md.

- name: CloudNativePG
  repositories: [cloudnative-pg/postgresql, cloudnative-pg/postgis, cloudnative-pg/cloudnative-pg]
  effect: The database's Pods restart again and again
  fix: Write `name:tag@digest` both in the `imageName` of every Cluster and in the operator's variable `OPERATOR_IMAGE_NAME`
  evidence: https://github.com/cloudnative-pg/cloudnative-pg/blob/a95a534db/internal/controller/cluster_upgrade.go#L562

- name: CockroachDB
  repositories: [cockroachdb/cockroach]
  effect: The next upgrade stops at its first Pod
  fix: Put a digest into `image.name`. The operator then cannot read the version, and ignores the log configuration
  evidence: https://github.com/cockroachdb/cockroach-operator/blob/f019f0eb/pkg/update/update_cockroach_version_common.go#L133

- name: KubeVirt
  repositories: [virt-launcher]
  effect: Each VM is treated as outdated. With `workloadUpdateMethods`, it is migrated or evicted again and again
  fix: Put a digest into `VIRT_LAUNCHER_IMAGE`
  evidence: https://github.com/kubevirt/kubevirt/blob/d923fdb815/pkg/virt-controller/watch/workload-updater/workload-updater.go#L313

- name: Longhorn
  repositories: [longhorn-manager]
  effect: The manager never starts. Backing images are compared, too
  fix: Use the same digest in the image and in `--manager-image`. It is unknown whether all its other images accept digests
  evidence: https://github.com/longhorn/longhorn-manager/blob/5ddaa369f/upgrade/upgrade.go#L354

- name: OLM v0
  repositories: [operatorhubio/catalog]
  effect: The catalog's Pod is replaced again and again. This includes catalogs with other names
  fix: Use `unsafeKeepTag`. A digest works too, but stops the catalog's updates
  evidence: https://github.com/operator-framework/operator-lifecycle-manager/blob/992bb0977/pkg/controller/registry/reconciler/grpc.go#L276

- name: Percona MongoDB
  repositories: [percona-backup-mongodb]
  effect: The backups of a new cluster are never configured
  fix: Put a digest into `backup.image`
  evidence: https://github.com/percona/percona-server-mongodb-operator/blob/b15af5003/pkg/controller/perconaservermongodb/backup.go#L441

- name: Vitess
  repositories: [vitess/lite]
  effect: Changes stay pending. With the strategy `Immediate`, tablets restart again and again
  fix: Name all images of a tablet by digest. MySQL's digest then ends up in its version string, with unknown effect
  evidence: https://github.com/planetscale/vitess-operator/blob/6b0a1b8c/pkg/operator/reconciler/object.go#L269

- name: Zalando Postgres
  repositories: [spilo-*]
  effect: The Pods are replaced at each sync, by default every 30 minutes
  fix: Put a digest into `dockerImage`, or set `enable_lazy_spilo_upgrade`
  evidence: https://github.com/zalando/postgres-operator/blob/a7aaad0a/pkg/cluster/sync.go#L688
