"""TLS contexts, proxy rules, listening sockets, and the certificates that Sigward issues for its own servers."""
