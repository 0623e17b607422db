"""Generates the operator's key from three random sources.

    key = HKDF-SHA512(cs(module) || cs(kernel) || cs(processor), info "grail/enclave/key/1")

`cs(x)` is x with its length in front. The enclave's security module (a Nitro device) and the kernel
give random bytes, and the processor gives the jitter of its timing. The key is as strong as the
best of the three sources. An attacker who controls two sources learns nothing about the key (threat
A12).

The bytes of the module and the kernel must first pass the health tests of NIST SP 800-90B, section
4.4. The tests cover 1,024 samples, as section 4.3 requires at a start. The jitter is only an extra
source, and is not tested.

All later random numbers come from the kernel alone. They are used for the nonces of signatures, of
connections between enclaves, and of attestation documents. The nonce of a signature is a hash of
random bytes, the key and the message (BIP 340). So two messages never share a nonce, even if the
kernel repeats its random bytes.
"""

from __future__ import annotations

import hashlib
import os
import time
from collections import Counter
from collections.abc import Callable, Sequence
from itertools import groupby
from typing import Final

from cryptography.hazmat.primitives.hashes import SHA512
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from grail.codec import cs
from grail.errors import SourceUnfit

KEY_BYTES: Final = 32
INFO: Final = b"grail/enclave/key/1"

SAMPLES: Final = 1_024
"""Number of bytes that are tested (section 4.3, start-up tests)."""
MAX_QUESTIONS: Final = 64
"""Maximum number of requests to the security module for `SAMPLES` bytes. AWS's module returns 256
bytes at once."""
ALARM: Final = 30
"""The significance level alpha of the tests is 2^-30. With healthy sources, the tests fail by
chance at one start in two million."""
ENTROPY: Final = 8
"""Number of bits of entropy in a byte. Both sources claim the full 8 bits, because their output
comes from a cryptographic generator (DRBG)."""
REPEATS: Final = 1 + -(-ALARM // ENTROPY)
"""Shortest run of equal bytes that fails (section 4.4.1): C = 1 + ceil(-log2(alpha) / H)."""
WINDOW: Final = 512
"""Number of bytes in one window of the adaptive proportion test (section 4.4.2)."""
PROPORTION: Final = 16
"""A window fails if its first byte occurs in it this many times (section 4.4.2).

C = 1 + critbinom(W, 2^-H, 1 - alpha)"""
JITTER_ROUNDS: Final = 1_024


def seed(module: Callable[[], bytes] | None, kernel: Callable[[int], bytes] = os.urandom) -> bytes:
    """Return 32 random bytes for a key.

    `module` returns random bytes of the security module. It is None if there is no module. Raises
    `SourceUnfit` if a source fails the tests, and `Unavailable` if the module does not answer.
    """
    module_bytes = b"" if module is None else b"".join(_sample_module(module))
    kernel_bytes = kernel(SAMPLES)
    check(
        "the kernel's random source", [kernel_bytes[at : at + 32] for at in range(0, SAMPLES, 32)]
    )
    mixed = cs(module_bytes) + cs(kernel_bytes) + cs(jitter())
    return HKDF(SHA512(), KEY_BYTES, salt=None, info=INFO).derive(mixed)


def _sample_module(module: Callable[[], bytes]) -> list[bytes]:
    blocks: list[bytes] = []
    while sum(map(len, blocks)) < SAMPLES and len(blocks) < MAX_QUESTIONS:
        blocks.append(module())
    check("the security module's random source", blocks)
    return blocks


def check(source: str, blocks: Sequence[bytes]) -> None:
    """Raise `SourceUnfit` unless these answers look like those of a working source.

    No test can prove that bytes are random. These tests find a source that is stuck, cut short or
    strongly biased, and a source that repeats an answer.
    """
    samples = b"".join(blocks)
    if len(samples) < SAMPLES:
        raise _source_error(source, f"{len(samples)} bytes in {len(blocks)} answers", f"{SAMPLES}")
    if len(set(blocks)) != len(blocks):
        raise _source_error(source, "the same answer twice", "a different answer each time")
    longest = max(len(list(run)) for _, run in groupby(samples))
    if longest >= REPEATS:
        raise _source_error(source, f"one byte {longest} times in a row", f"fewer than {REPEATS}")
    for start in range(0, len(samples) - WINDOW + 1, WINDOW):
        window = samples[start : start + WINDOW]
        count = Counter(window)[window[0]]
        if count >= PROPORTION:
            raise _source_error(
                source, f"one byte {count} times in {WINDOW}", f"fewer than {PROPORTION}"
            )


def _source_error(source: str, got: str, expected: str) -> SourceUnfit:
    return SourceUnfit(
        f"{source}: got {got}, expected {expected}",
        hint="no key was generated: start the enclave on another machine, and report this machine",
    )


def jitter() -> bytes:
    """Return a hash of many measured durations of a short computation, which vary a little."""
    state = bytes(32)
    for _ in range(JITTER_ROUNDS):
        start = time.perf_counter_ns()
        state = hashlib.sha256(state).digest()
        duration = time.perf_counter_ns() - start
        state = hashlib.sha256(state + duration.to_bytes(8, "little")).digest()
    return state
