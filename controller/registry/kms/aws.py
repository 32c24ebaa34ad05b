"""AWS KMS: `GetPublicKey`, as botocore's model of the service describes it."""

import base64
import json
from typing import Final

from cryptography.hazmat.primitives.serialization import load_der_public_key

from controller.base.model.kms import DisabledKey, KmsAnswer, KmsKeyName
from controller.registry.auth.cloud.aws_account import AwsAccount
from controller.registry.auth.cloud.services import check, error_names
from controller.registry.kms.access import NO_SUCH_KEY, NOT_FOR_SIGNING, WHAT, KmsAccess, to_pem

# `TrentService` is AWS's internal name for KMS.
_HEADERS: Final = {"content-type": "application/x-amz-json-1.1", "x-amz-target": "TrentService.GetPublicKey"}
# Errors that say something about the key itself. They are returned as the result; all other errors are raised.
_FINAL_ERRORS: Final[dict[str, KmsAnswer]] = {
    "DisabledException": DisabledKey(),
    "KMSInvalidStateException": DisabledKey(),  # its deletion is scheduled, for example
    "NotFoundException": NO_SUCH_KEY,
    "UnsupportedOperationException": NOT_FOR_SIGNING,
    "InvalidKeyUsageException": NOT_FOR_SIGNING,
}


async def fetch_from_aws(name: KmsKeyName, access: KmsAccess) -> KmsAnswer:
    """Fetch a key from the region in its ARN, or else from the region of this process."""
    account = AwsAccount(access.environment, access.services)
    region_in_arn = name.region_or_host
    region = region_in_arn or account.own_region
    url = account.url("kms", region)
    body = json.dumps({"KeyId": name.key}).encode()
    headers = await account.sign(url, _HEADERS, body, service="kms", region=region, tokens=access.tokens)
    response = await access.services.ask(url, headers=headers, body=body, what=WHAT)
    for error in error_names(response):
        if error in _FINAL_ERRORS:
            return _FINAL_ERRORS[error]
    document = json.loads(check(response, f"kms:GetPublicKey for {account.name}", WHAT))
    if document["KeyUsage"] != "SIGN_VERIFY":
        return NOT_FOR_SIGNING
    return to_pem(load_der_public_key(base64.b64decode(document["PublicKey"])))
