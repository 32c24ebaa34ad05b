"""Change one element inside DER, and correct the lengths around it.

A path has the position of a child at each level. It can also lead into an OCTET STRING that contains DER.
"""

from controller.base.parsing import der

DerPath = tuple[int, ...]
NULL = der.encode(der.NULL)


def children(raw: bytes) -> list[bytes]:
    reader, found = der.read(raw, "element", raw[0]).inside(), []
    while reader.has_more:
        found.append(reader.next().raw)
    return found


def element(raw: bytes, path: DerPath) -> bytes:
    return element(children(raw)[path[0]], path[1:]) if path else raw


def replaced(raw: bytes, path: DerPath, new: bytes) -> bytes:
    if not path:
        return new
    parts = children(raw)
    parts[path[0]] = replaced(parts[path[0]], path[1:], new)
    return der.encode(raw[0], *parts)


def extended(raw: bytes, path: DerPath, child: bytes = NULL) -> bytes:
    """Give the element at `path` one more child."""
    old = element(raw, path)
    return replaced(raw, path, der.encode(old[0], *children(old), child))


def retagged(raw: bytes, path: DerPath, tag: int) -> bytes:
    return replaced(raw, path, bytes([tag]) + element(raw, path)[1:])
