"""AWS Signature Version 4.

See https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_sigv-create-signed-request.html.
"""

import hashlib
import hmac
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from urllib.parse import quote

from yarl import URL


@dataclass(frozen=True, slots=True)
class AccessKey:
    """Credentials of AWS. Only temporary credentials have a `session` token."""

    id: str
    secret: str = field(repr=False)
    session: str = field(default="", repr=False)


def signed_headers(
    key: AccessKey, url: URL, headers: Mapping[str, str], body: bytes, *, region: str, service: str, now: float
) -> dict[str, str]:
    """Return `headers` together with the signature headers. The names in `headers` must be in lower case.

    The request is a POST of `body`, or a GET if that is empty. `now` is in POSIX seconds.
    """
    timestamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(now))
    all_headers = {**headers, "host": url.host_port_subcomponent or "", "x-amz-date": timestamp}
    if key.session:
        all_headers["x-amz-security-token"] = key.session
    header_names = ";".join(sorted(all_headers))
    header_lines = "".join(f"{name}:{value}\n" for name, value in sorted(all_headers.items()))
    parameters = sorted((quote(name, safe=""), quote(value, safe="")) for name, value in url.query.items())
    method = "POST" if body else "GET"
    query = "&".join(f"{name}={value}" for name, value in parameters)
    canonical_request = (
        f"{method}\n{quote(url.raw_path)}\n{query}\n{header_lines}\n{header_names}\n{hashlib.sha256(body).hexdigest()}"
    )
    date = timestamp[:8]
    scope = f"{date}/{region}/{service}/aws4_request"
    string_to_sign = f"AWS4-HMAC-SHA256\n{timestamp}\n{scope}\n{hashlib.sha256(canonical_request.encode()).hexdigest()}"
    # A chain of HMACs over date, region, service and `aws4_request` derives the signing key. The last HMAC is the signature.
    mac = f"AWS4{key.secret}".encode()
    for part in (*scope.split("/"), string_to_sign):
        mac = hmac.digest(mac, part.encode(), "sha256")
    authorization = f"AWS4-HMAC-SHA256 Credential={key.id}/{scope}, SignedHeaders={header_names}, Signature={mac.hex()}"
    return {**all_headers, "authorization": authorization}
