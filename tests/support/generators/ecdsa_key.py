"""An ECDSA key of secp256k1 by OpenSSL, for spends that the product checks and never signs."""

from __future__ import annotations

from cryptography.hazmat.primitives.asymmetric import ec, utils
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

ORDER = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141


class EcdsaKey:
    """`public` is the point, compressed unless told otherwise."""

    def __init__(self, secret: int, form: PublicFormat = PublicFormat.CompressedPoint) -> None:
        self._key = ec.derive_private_key(secret, ec.SECP256K1())
        self.public = self._key.public_key().public_bytes(Encoding.X962, form)

    def sign(self, digest: bytes) -> bytes:
        """A signature in DER, its s low as nodes relay it (BIP 146)."""
        r, s = utils.decode_dss_signature(
            self._key.sign(digest, ec.ECDSA(utils.Prehashed(SHA256())))
        )
        return utils.encode_dss_signature(r, min(s, ORDER - s))
