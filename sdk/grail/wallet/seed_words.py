"""Seed words, from which a wallet can be restored, and the keys that are derived from them.

Twelve words encode 128 random bits (BIP 39). The keys are derived by BIP 32 on the paths of BIP 86,
so other wallet programs find the same addresses. Anybody who has the words can spend the coins, so
errors and logs never quote a word.
"""

from __future__ import annotations

import re
import secrets

from grail import native
from grail.bitcoin.network import MAINNET, Chain
from grail.errors import InvalidInput

ENGLISH = "en"

COUNTS = (12, 15, 18, 21, 24)
"""The allowed numbers of words."""

HARDENED = 1 << 31
"""The first index of hardened child keys (BIP 32)."""

RECEIVE, CHANGE = 0, 1
"""The two branches of an account: addresses for payments from others, and addresses for change."""


def new_words() -> str:
    """Twelve new random words."""
    from bip39_slip39 import bip39

    return bip39.mnemonic_from_entropy(secrets.token_bytes(16), ENGLISH)


def read_words(text: str) -> str:
    """Read seed words as users type them; returns them in lower case, separated by one space.

    Numbers and punctuation are ignored. The first four letters of a word are enough. Raises
    `InvalidInput`, which does not quote a word.
    """
    from bip39_slip39 import bip39, mnemonic

    known = mnemonic.WORDLISTS.wordlist(ENGLISH)
    whole = {word[:4]: word for word in known} | {word: word for word in known}
    words = [whole.get(word) for word in re.findall(r"[^\W\d_]+", text.lower())]
    if len(words) not in COUNTS:
        raise InvalidInput(
            f"got {len(words)} words, expected 12 (or 15, 18, 21, 24)",
            hint="write them in their order, with a space between",
        )
    found = [word for word in words if word is not None]
    if len(found) < len(words):
        raise InvalidInput(
            f"word {words.index(None) + 1} is not one of the 2,048 English words of BIP 39",
            hint="look for a wrong letter in it",
        )
    if not bip39.is_valid_mnemonic(" ".join(found), ENGLISH):
        raise InvalidInput(
            "these words do not belong together: their checksum is wrong",
            hint="look for a wrong word, or two that changed places",
        )
    return " ".join(found)


def secret_of(words: str, chain: Chain) -> bytes:
    """The secret key of the first address, m/86'/coin'/0'/0/0 (BIP 86), before its tweak."""
    return secrets_of(words, chain, RECEIVE, 1)[0]


def secrets_of(words: str, chain: Chain, branch: int, count: int) -> list[bytes]:
    """The secret keys of the first `count` addresses of a branch, before their tweaks."""
    from bip39_slip39 import bip39

    coin = 0 if chain == MAINNET else 1
    path = (HARDENED + 86, HARDENED + coin, HARDENED, branch)
    bip39.entropy_from_mnemonic(words, ENGLISH)  # raises where the checksum is wrong
    # The line above has checked the words. Checking them here, too, would take 0.1 s.
    seed = bip39.seed_from_mnemonic(words, "", verify_checksum=False)
    return native.seed_secrets(seed, path, count)
