"""The optional parts: nothing here runs when a Pod is admitted.

`signing` is the service that signs approved images, `importers` translates the policies of other tools, and `artifacts`
verifies the files of a release. `demo` has a registry and a signer for `sigward demo` and the tests. `crds` and `docs`
generate resource definitions and reference tables. `publishers` lists the signers of well-known projects, and `pinning`
the operators that may fail with pinned Pods.

Flags and printing belong in `cli`. Start with the `__init__.py` of the part that you need.
"""
