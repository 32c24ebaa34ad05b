"""A timestamp authority on the loopback address, for signers that request timestamps over HTTP (RFC 3161 section 3.4)."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

from tests.support.signers.timestamps import TimestampAuthority


@dataclass
class TimeService:
    """An authority that responds at `url` with the time `now` (POSIX seconds); `requests` counts the requests."""

    authority: TimestampAuthority
    now: float
    url: str = ""
    requests: int = field(default=0)


@contextmanager
def time_service(authority: TimestampAuthority, now: float) -> Iterator[TimeService]:
    """Serve `authority` in a thread until the block ends. The tests wait for the signers, so they need the thread."""
    service = TimeService(authority, now)

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            request = self.rfile.read(int(self.headers["Content-Length"]))
            content = service.authority.answer(request, service.now)
            service.requests += 1
            self.send_response(200)
            self.send_header("Content-Type", "application/timestamp-reply")
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        def log_message(self, format: str, *args: object) -> None:  # noqa: A002 - the signature that http.server calls
            """Write no log."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        service.url = f"http://127.0.0.1:{server.server_address[1]}/api/v1/timestamp"
        thread = Thread(target=server.serve_forever)
        thread.start()
        try:
            yield service
        finally:
            server.shutdown()
            thread.join()
