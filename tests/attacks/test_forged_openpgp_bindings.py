"""An attacker can add packets to a published OpenPGP key. A packet is accepted only if the key itself has signed it."""

import time

import pytest
from pysequoia import CipherSuite, Profile, Tsk
from pysequoia.packet import PacketPile

from controller.base.errors import Code, Invalid, Refused
from controller.base.settings import Limits
from controller.verify.keys.openpgp import SignaturePacket, Subpacket
from tests.support.builders.evidence import IMAGE
from tests.support.signers.openpgp import (
    armored,
    claim,
    gnupg,
    keyring_verifier,
    message_evidence,
    openpgp_key,
    ring,
    signed_message,
)


def code(keys: bytes, message: bytes) -> Code | None:
    try:
        keyring_verifier(keys).verify(message_evidence(message), IMAGE, time.time())
    except (Refused, Invalid) as error:
        return error.reason.code
    return None


def split(data: bytes) -> list[bytes]:
    return [bytes(packet) for packet in PacketPile.from_bytes(data)]


def damaged(data: bytes) -> bytes:
    """Change the end of a signature. The stated start of its hash still fits."""
    return data[:-2] + bytes([data[-2] ^ 1]) + data[-1:]


@pytest.mark.parametrize("profile", [Profile.RFC4880, Profile.RFC9580], ids=["v4", "v6"])
@pytest.mark.parametrize("suite", ["Cv25519", "Cv448", "P384", "RSA2k"])
def test_each_algorithm_rejects_a_damaged_signature(suite: str, profile: Profile) -> None:
    signer = Tsk.generate("vendor", profile=profile, cipher_suite=getattr(CipherSuite, suite))
    message = signed_message(claim(), signer)
    assert (code(ring(signer), message), code(ring(signer), damaged(message))) == (None, Code.SIGNATURE_INVALID)


def test_a_post_quantum_key_needs_a_valid_signature_and_binding() -> None:
    signer = Tsk.generate("vendor", profile=Profile.RFC9580, cipher_suite=CipherSuite.MLDSA65_Ed25519)
    message = signed_message(claim(), signer)
    assert (code(ring(signer), message), code(ring(signer), damaged(message))) == (None, Code.SIGNATURE_INVALID)
    packets = PacketPile.from_bytes(ring(signer))
    forged = b"".join(damaged(bytes(one)) if "SubkeyBinding" in str(one.signature_type) else bytes(one) for one in packets)
    assert code(forged, message) is Code.SIGNATURE_INVALID


def test_a_subkey_of_another_key_does_not_count() -> None:
    subkey_and_binding = split(gnupg("release.ring"))[3:5]
    assert code(ring(openpgp_key(), *subkey_and_binding), gnupg("bare.sig")) is Code.SIGNATURE_INVALID


def test_every_self_signature_is_verified() -> None:
    keys, message = gnupg("release.ring"), gnupg("bare.sig")
    _, _, certification, _, binding, *_ = (packet.body for packet in PacketPile.from_bytes(keys))
    parsed = SignaturePacket.parse(binding)
    assert parsed is not None
    by_subkey = parsed.all_subpackets[Subpacket.EMBEDDED_SIGNATURE]
    assert code(keys, message) is None
    found = [code(keys.replace(part, damaged(part)), message) for part in (certification, binding, by_subkey)]
    assert found == [Code.INVALID_KEY, Code.SIGNATURE_INVALID, Code.SIGNATURE_INVALID]


def test_a_forged_extension_does_not_count() -> None:
    keys = gnupg("old.ring")
    original = split(keys)[-1]
    forged = original.replace(b"\x05\x09\x01", b"\x05\x09\x7f").replace(b"\x05\x02\x5e", b"\x05\x02\x5f")  # lifetime, time
    assert sum(one != other for one, other in zip(original, forged, strict=True)) == 2
    assert code(keys + forged, gnupg("old.sig")) is Code.OUTSIDE_VALIDITY


def test_a_key_inside_a_user_id_is_not_trusted() -> None:
    text = b"\n" + armored(openpgp_key("untrusted")).encode()
    keys = ring(openpgp_key(), b"\xcd\xff" + len(text).to_bytes(4) + text)
    assert code(keys, signed_message(claim(), openpgp_key("untrusted"))) is Code.WRONG_KEY


def test_the_work_for_self_signatures_is_limited() -> None:
    primary, user_id, certification = split(gnupg("brief.ring"))
    with pytest.raises(Invalid, match="too many self-signatures"):
        keyring_verifier(primary + user_id + damaged(certification) * 100 + certification, limits=Limits(verifications=10))
