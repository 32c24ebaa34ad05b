"""A load generator in its own process: HTTP/1.1 over TLS with keep-alive, and one request at a time per connection.

`python -m bench.load JSON` prints a line of JSON. It sends prepared bytes and reads by Content-Length, so that the client
takes little time. The number of connections and the duration are limited, and it connects only to the loopback address.
"""

import asyncio
import json
import ssl
import sys
import time
from dataclasses import asdict, dataclass, field


@dataclass(frozen=True)
class Order:
    """The requests to send: `rate` per second (0: as fast as possible), for `seconds`. Responses must contain `expect`."""

    port: int
    path: str
    body: str
    ca: str
    connections: int = 8
    seconds: float = 3.0
    rate: float = 0.0
    expect: str = ""


@dataclass
class Tally:
    """The number of responses and of wrong responses, and their latencies in seconds."""

    answers: int = 0
    wrong: int = 0
    elapsed: float = 0.0
    latencies: list[float] = field(default_factory=list)

    def summary(self) -> dict[str, float]:
        """Return the rate and the percentiles."""
        ordered = sorted(self.latencies) or [0.0]
        return {
            "answers": self.answers,
            "wrong": self.wrong,
            "rate": self.answers / self.elapsed if self.elapsed else 0.0,
            "p50": ordered[len(ordered) // 2],
            "p99": ordered[min(len(ordered) - 1, int(len(ordered) * 0.99))],
        }


async def run(order: Order) -> Tally:
    """Send the requests and count the responses."""
    context = ssl.create_default_context(cafile=order.ca)
    body = order.body.encode()
    head = f"POST {order.path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
    head += f"Content-Length: {len(body)}\r\n\r\n"
    tally = Tally()
    # All connections are opened first. Handshakes during the run would delay the first requests of a busy server.
    connections = await asyncio.gather(*(_connect(order, context) for _ in range(order.connections)))
    start = time.perf_counter()
    ends = start + order.seconds
    workers = (
        _worker(order, context, head.encode() + body, tally, start, ends, number, connection)
        for number, connection in enumerate(connections)
    )
    await asyncio.gather(*workers)
    tally.elapsed = time.perf_counter() - start
    return tally


_Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


async def _connect(order: Order, context: ssl.SSLContext) -> _Connection:
    return await asyncio.open_connection("127.0.0.1", order.port, ssl=context, server_hostname="localhost")


async def _worker(
    order: Order,
    context: ssl.SSLContext,
    request: bytes,
    tally: Tally,
    start: float,
    ends: float,
    number: int,
    connection: _Connection | None,
) -> None:
    """Use a connection. With a rate, requests have fixed times, and waiting for a late response counts as latency."""
    expect = order.expect.encode()
    interval = order.connections / order.rate if order.rate else 0.0
    due = start + interval * number / order.connections
    while (now := time.perf_counter()) < ends:
        connection = connection or await _connect(order, context)
        reader, writer = connection
        if interval:
            if due > now:
                await asyncio.sleep(due - now)
            begun = due
            due += interval
        else:
            begun = now
        writer.write(request)
        response, keep = await _read_response(reader)
        tally.latencies.append(time.perf_counter() - begun)
        tally.answers += 1
        tally.wrong += expect not in response
        if not keep:
            writer.close()
            connection = None
    if connection is not None:
        connection[1].close()


async def _read_response(reader: asyncio.StreamReader) -> tuple[bytes, bool]:
    head = await reader.readuntil(b"\r\n\r\n")
    lowered = head.lower()
    length = int(lowered.split(b"content-length:", 1)[1].split(b"\r\n", 1)[0])
    return await reader.readexactly(length), b"connection: close" not in lowered


def main() -> None:
    """Read the order from the first argument, or from standard input if that is `-`."""
    text = sys.stdin.read() if sys.argv[1] == "-" else sys.argv[1]
    tally = asyncio.run(run(Order(**json.loads(text))))
    sys.stdout.write(json.dumps(tally.summary()) + "\n")


def encode(order: Order) -> str:
    """Return an order as JSON, which this program reads."""
    return json.dumps(asdict(order))


if __name__ == "__main__":
    main()
