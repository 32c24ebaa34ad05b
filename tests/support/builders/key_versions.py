"""A key in Vault with several versions, as an input of a compilation."""

from typing import Final

from controller.base.model.kms import KmsAnswer, join_versions
from controller.policy.api.files import Document
from controller.policy.compile.kms import kms_documents
from controller.tools.demo.signing_keys import SigningKey
from tests.support.signers.keys import signing_key

ALL_VERSIONS: Final = "hashivault://release/*"


def version(number: int) -> SigningKey:
    """The key pair of a version of the key `release`."""
    return signing_key(f"version {number}")


def vault_listing(*numbers: int, **changes: KmsAnswer) -> list[Document]:
    """The responses of a Vault that lists these versions, for each name of the key. `changes` replaces some, by URI."""
    pems = {number: version(number).public_pem for number in numbers}
    answers = {"": pems[max(pems)], "/*": join_versions(pems), **{f"/{number}": pem for number, pem in pems.items()}}
    by_uri = {f"{scheme}://release{end}": text for scheme in ("hashivault", "openbao") for end, text in answers.items()}
    return kms_documents({**by_uri, **changes})
