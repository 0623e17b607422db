"""Signs an enclave's call to AWS KMS with the account's credentials (Signature Version 4).

Only `POST /` is supported.
"""

from __future__ import annotations

import hashlib
import hmac
from collections.abc import Mapping
from typing import Final

SERVICE: Final = "kms"
ALGORITHM: Final = "AWS4-HMAC-SHA256"


def authorization(
    identity: str, secret: str, region: str, headers: Mapping[str, str], body: bytes
) -> str:
    """Return the value of the header `Authorization`.

    `headers` has the headers to sign, with their names in lower case. It must contain x-amz-date.
    """
    names = sorted(headers)
    name_list = ";".join(names)
    lines = [f"{name}:{headers[name].strip()}" for name in names]
    request = "\n".join(["POST", "/", "", *lines, "", name_list, hashlib.sha256(body).hexdigest()])
    timestamp = headers["x-amz-date"]
    scope = [timestamp[:8], region, SERVICE, "aws4_request"]
    digest = hashlib.sha256(request.encode()).hexdigest()
    string_to_sign = "\n".join([ALGORITHM, timestamp, "/".join(scope), digest])
    key = f"AWS4{secret}".encode()
    for part in scope:
        key = hmac.digest(key, part.encode(), "sha256")
    signature = hmac.new(key, string_to_sign.encode(), "sha256").hexdigest()
    credential = "/".join([identity, *scope])
    return f"{ALGORITHM} Credential={credential}, SignedHeaders={name_list}, Signature={signature}"
