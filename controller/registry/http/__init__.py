"""The parts of an HTTP request to a registry: hosts, requests and answers, allowed addresses, proxies, retries, quotas."""
