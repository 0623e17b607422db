"""Makes a local network build the same transactions in each run, and in each version.

A hash that begins with zeros takes fewer bytes in a spell. With random ids, a fee and all later
balances would therefore differ by chance. Ids follow from keys, block times and proofs.
"""

import hashlib
import secrets
import time
from contextlib import ExitStack, contextmanager
from random import Random
from types import SimpleNamespace
from unittest.mock import patch

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

import grail
from compat.internals import CompiledApp
from grail.crypto.frost import GroupKey, Share
from grail.crypto.schnorr import KeyPair
from grail.types import XOnlyKey

BLOCK_TIME = 1_750_000_000.0


def _copy_module(module, **replacements):
    return SimpleNamespace(**vars(module) | replacements)


def _make_share():
    secret = 2  # its point has an even y, as a group's key must
    public_key = ec.derive_private_key(secret, ec.SECP256K1()).public_key()
    point = public_key.public_bytes(Encoding.X962, PublicFormat.CompressedPoint)
    return Share.restored(1, secret.to_bytes(32), GroupKey(1, XOnlyKey(point[1:]), {1: point}))


def _reuse_proofs(cache):
    """The crate blinds each proof with the system's randomness, so all runs take the first one."""
    original = CompiledApp.prove

    def prove(app, action, digest, facts, *arguments, **options):
        proof = original(app, action, digest, facts, *arguments, **options)
        statement = [bytes(app.vk).hex(), action, bytes(digest).hex(), *map(int, facts)]
        name = f"{hashlib.sha256(repr(statement).encode()).hexdigest()}.proof"
        if (first := cache.load(name)) is not None:
            return first
        cache.store(name, proof)
        return proof

    return prove


@contextmanager
def fixed_keys(proof_cache):
    """Fix the keys of wallets and of a single operator, the block times, and the proofs."""
    # Each use has its own generator, so that background threads cannot change the order of draws.
    keys = Random("keys")
    replacements = {
        "mnemonic.mnemonic.secrets": _copy_module(secrets, token_bytes=Random("words").randbytes),
        "grail.crypto.schnorr.KeyPair.generate": lambda: KeyPair(keys.randbytes(32)),
        "grail.crypto.schnorr.secrets": _copy_module(secrets, token_bytes=bytes),  # BIP 340's aux
        "grail.crypto.frost.Share.alone": _make_share,
        f"{CompiledApp.__module__}.CompiledApp.prove": _reuse_proofs(proof_cache),
        "grail_devnet.local.network.time": _copy_module(time, time=lambda: BLOCK_TIME),
        "grail_devnet.local.network.secrets": _copy_module(
            secrets, token_bytes=Random("operators").randbytes
        ),
    }
    # The compiler's modules have moved between versions, so a class stands for its module.
    modules = {name: getattr(grail, name).__module__ for name in ("Oracle", "Secret", "Note")}
    for seed, module in (modules | {"babyjub": "grail.crypto.babyjub"}).items():
        random = Random(seed)
        replacements[f"{module}.secrets"] = _copy_module(
            secrets,
            token_bytes=random.randbytes,
            randbits=random.getrandbits,
            randbelow=random.randrange,
        )
    with ExitStack() as stack:
        for target, replacement in replacements.items():
            stack.enter_context(patch(target, replacement))
        yield
