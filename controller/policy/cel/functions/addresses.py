"""IP addresses and networks (https://pkg.go.dev/k8s.io/apiserver/pkg/cel/library#IP and #CIDR).

They give expressions such as `cidr('10.0.0.0/8').containsIP('10.1.2.3')`. `OVERLOADS` at the end pairs a signature in CEL
with its implementation, which takes the step budget and then the arguments.
"""

import re
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address
from typing import ClassVar, Final

from controller.policy.cel.budget import StepBudget
from controller.policy.cel.conversions import to_string
from controller.policy.cel.functions.overload import function, method, succeeds
from controller.policy.cel.values import EvaluationError, Opaque

_ADDRESS: Final = re.compile(r"[0-9A-Fa-f:.]{2,45}")
"""The characters of an address. Python would also accept an IPv6 zone, as in `fe80::1%eth0`, which Kubernetes refuses."""
_PREFIX_LENGTH: Final = re.compile(r"0|[1-9][0-9]{0,2}")
_PARSE_STEPS: Final = 20
_LINK_LOCAL_SCOPE: Final = 2
_BROADCAST: Final = IPv4Address("255.255.255.255")


@dataclass(frozen=True, slots=True)
class _Ip(Opaque):
    TYPE_NAME: ClassVar[str] = "net.IP"
    address: IPv4Address | IPv6Address

    def __str__(self) -> str:
        return str(self.address)


@dataclass(frozen=True, slots=True)
class _Cidr(Opaque):
    """A network. `address` keeps its host bits: for 10.1.2.3/8 it is 10.1.2.3, not 10.0.0.0."""

    TYPE_NAME: ClassVar[str] = "net.CIDR"
    address: IPv4Address | IPv6Address
    prefix_length: int

    def __str__(self) -> str:
        return f"{self.address}/{self.prefix_length}"

    @property
    def mask(self) -> int:
        """The network mask as a number: all bits are set except those of the host."""
        return -1 << (self.address.max_prefixlen - self.prefix_length)


def _parse_ip(budget: StepBudget, text: str) -> _Ip:
    budget.spend(_PARSE_STEPS)
    if not _ADDRESS.fullmatch(text):
        raise EvaluationError("text that is not an IP address")
    try:
        address = IPv6Address(text) if ":" in text else IPv4Address(text)
    except ValueError:
        raise EvaluationError("text that is not an IP address") from None
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        raise EvaluationError("an IPv4-mapped IPv6 address")
    return _Ip(address)


def _parse_cidr(budget: StepBudget, text: str) -> _Cidr:
    address_text, _, length = text.partition("/")
    address = _parse_ip(budget, address_text).address
    if not _PREFIX_LENGTH.fullmatch(length) or int(length) > address.max_prefixlen:
        raise EvaluationError("text that is not a network in CIDR notation")
    return _Cidr(address, int(length))


def _contains_ip(budget: StepBudget, network: _Cidr, ip: _Ip | str) -> bool:
    if isinstance(ip, str):
        ip = _parse_ip(budget, ip)
    address = ip.address
    if address.version != network.address.version:
        return False
    return (int(address) & network.mask) == (int(network.address) & network.mask)


def _contains_cidr(budget: StepBudget, network: _Cidr, other: _Cidr | str) -> bool:
    inner = _parse_cidr(budget, other) if isinstance(other, str) else other
    return network.prefix_length <= inner.prefix_length and _contains_ip(budget, network, _Ip(inner.address))


def _masked(_: StepBudget, network: _Cidr) -> _Cidr:
    """Clear the bits after the prefix: 10.1.2.3/8 becomes 10.0.0.0/8."""
    address_class = type(network.address)
    return _Cidr(address_class(int(network.address) & network.mask), network.prefix_length)


def _is_link_local_multicast(_: StepBudget, ip: _Ip) -> bool:
    """224.0.0.0/24, or a multicast address of scope 2 with any flags (RFC 4291, 2.7)."""
    packed = ip.address.packed
    if isinstance(ip.address, IPv4Address):
        return packed.startswith(bytes((224, 0, 0)))
    scope = packed[1] & 0x0F  # the second byte has four bits of flags, and then four bits of the scope
    return ip.address.is_multicast and scope == _LINK_LOCAL_SCOPE


def _is_global_unicast(_: StepBudget, ip: _Ip) -> bool:
    """Whether it is an ordinary address of a single host. As in Go, a private address such as 10.0.0.1 counts, too."""
    address = ip.address
    is_special = address.is_unspecified or address.is_loopback or address.is_multicast or address.is_link_local
    return not is_special and address != _BROADCAST


OVERLOADS: Final = (
    function("ip(string) -> net.IP", _parse_ip),
    function("isIP(string) -> bool", succeeds(_parse_ip)),
    function("ip.isCanonical(string) -> bool", lambda budget, text: to_string(budget, _parse_ip(budget, text)) == text),
    method("net.IP.family() -> int", lambda _, ip: ip.address.version),
    method("net.IP.isUnspecified() -> bool", lambda _, ip: ip.address.is_unspecified),
    method("net.IP.isLoopback() -> bool", lambda _, ip: ip.address.is_loopback),
    method("net.IP.isLinkLocalUnicast() -> bool", lambda _, ip: ip.address.is_link_local),
    method("net.IP.isLinkLocalMulticast() -> bool", _is_link_local_multicast),
    method("net.IP.isGlobalUnicast() -> bool", _is_global_unicast),
    function("cidr(string) -> net.CIDR", _parse_cidr),
    function("isCIDR(string) -> bool", succeeds(_parse_cidr)),
    method("net.CIDR.containsIP(net.IP) -> bool", _contains_ip),
    method("net.CIDR.containsIP(string) -> bool", _contains_ip),
    method("net.CIDR.containsCIDR(net.CIDR) -> bool", _contains_cidr),
    method("net.CIDR.containsCIDR(string) -> bool", _contains_cidr),
    method("net.CIDR.ip() -> net.IP", lambda _, network: _Ip(network.address)),
    method("net.CIDR.masked() -> net.CIDR", _masked),
    method("net.CIDR.prefixLength() -> int", lambda _, network: network.prefix_length),
)
