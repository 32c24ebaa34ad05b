"""The lookups that ask registries for digests, configurations and evidence. They decide nothing."""
