"""The parts of an HTTP request to a registry: hosts, requests and responses, allowed addresses, proxies, retries, quotas."""
