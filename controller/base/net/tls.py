"""The TLS context for servers that may have a private CA, and the buffer of a connection."""

import ssl
from asyncio import BaseTransport
from asyncio.sslproto import SSLProtocol
from pathlib import Path
from typing import Final

LARGE_BUFFER: Final = 128 * 1024
"""Bytes that a connection with long responses reads at once. The default in a Sigward server is 32 KiB."""


def client_context(cafile: str | Path | None = None, cadata: str | None = None) -> ssl.SSLContext:
    """Return a context that verifies chain and host name, with the given CAs or else the system's CAs.

    From version 3.13, Python also demands details of RFC 5280, such as a key usage in the CA. The certificates of
    `openssl req -x509` do not have these details. Container runtimes accept such certificates, so this context does too.
    """
    context = ssl.create_default_context(cafile=cafile, cadata=cadata)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def enlarge_buffer(transport: BaseTransport | None) -> None:
    """Let a TLS connection read `LARGE_BUFFER` bytes in a turn of the event loop. Other transports stay as they are."""
    protocol = getattr(transport, "_ssl_protocol", None)  # asyncio has no public way to it
    if isinstance(protocol, SSLProtocol):
        protocol.max_size = max(protocol.max_size, LARGE_BUFFER)  # type: ignore[misc] # only for this connection
