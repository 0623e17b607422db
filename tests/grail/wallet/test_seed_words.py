"""A wallet's words: the published vectors of BIP 32, 39 and 86, and what another library finds."""

from __future__ import annotations

import secrets
import subprocess
import sys

import pytest
from bip39_slip39 import bip39
from btclib_wallet.bip32 import bip32
from btclib_wallet.bip44 import address_from_der_path
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.bitcoin.network import MAINNET, REGTEST, Chain
from grail.crypto.schnorr import KeyPair
from grail.errors import InvalidInput
from grail.native import seed_secrets
from grail.store import MemoryStore
from grail.wallet import seed_words
from grail.wallet.account import Account

ABOUT = "abandon " * 11 + "about"
LEGAL = "legal winner thank year wave sausage worth useful legal winner thank yellow"


def address(words: str, branch: int, index: int, chain: Chain = MAINNET) -> str:
    *_, secret = seed_words.secrets_of(words, chain, branch, index + 1)
    return Account("alice", KeyPair(secret), chain).address


@pytest.mark.parametrize(
    ("branch", "index", "expected"),
    [
        (0, 0, "bc1p5cyxnuxmeuwuvkwfem96lqzszd02n6xdcjrs20cac6yqjjwudpxqkedrcr"),
        (0, 1, "bc1p4qhjn9zdvkux4e44uhx8tc55attvtyu358kutcqkudyccelu0was9fqzwh"),
        (1, 0, "bc1p3qkhfews2uk44qtvauqyr2ttdsw7svhkl9nkm9s9c3x4ax5h60wqwruhk7"),
    ],
)
def test_the_addresses_of_bip_86(branch: int, index: int, expected: str) -> None:
    assert address(ABOUT, branch, index) == expected


def test_the_seed_of_bip_39() -> None:
    """The library's: a new version of it must find the same coins."""
    assert bip39.mnemonic_from_entropy(b"\x7f" * 16, "en") == LEGAL
    assert bip39.seed_from_mnemonic(LEGAL, "TREZOR").hex() == (
        "2e8905819b8723fe2c1d161860e5ee1830318dbf49a83bd451cfb8440c28bd6f"
        "a457fe1296106559a3c80937a1c1069be3a3a5bd381ee6260e8d9739fce1f607"
    )


def test_the_first_chain_of_bip_32() -> None:
    """Its first vector: m/0'/1."""
    secret = "3c6cb8d0f6a264c91ea8b5030fadaa8e538b020f0a387421a12de9319dc93368"
    assert seed_secrets(bytes(range(16)), [seed_words.HARDENED], 2)[1].hex() == secret


@settings(max_examples=20)
@given(st.binary(min_size=16, max_size=16), st.integers(0, 1), st.integers(0, 9))
def test_another_library_finds_the_same_addresses(entropy: bytes, branch: int, index: int) -> None:
    words = bip39.mnemonic_from_entropy(entropy, "en")
    root = bip32.rootxprv_from_seed(bip39.seed_from_mnemonic(words, ""))
    expected = address_from_der_path(root, f"m/86h/0h/0h/{branch}/{index}")
    assert address(words, branch, index) == expected


@pytest.mark.parametrize(
    "typed",
    [
        LEGAL.upper(),
        f"  {LEGAL.replace(' ', chr(10))}\r\n",
        LEGAL.replace(" ", ", "),
        " ".join(f"{at}. {word}" for at, word in enumerate(LEGAL.split(), 1)),
        " ".join(word[:4] for word in LEGAL.split()),
        LEGAL.replace(" ", "\u00a0"),
    ],
)
def test_words_are_read_as_people_write_them(typed: str) -> None:
    assert seed_words.read_words(typed) == LEGAL


@pytest.mark.parametrize(
    ("typed", "said"),
    [
        ("", "got 0 words"),
        (LEGAL + " zoo", "got 13 words"),
        (LEGAL.replace("sausage", "sausgae"), "word 6 is not one of the 2,048"),
        (LEGAL.replace("yellow", "zoo"), "checksum is wrong"),
    ],
)
def test_D6_wrong_words_are_refused_and_never_quoted(typed: str, said: str) -> None:
    with pytest.raises(InvalidInput, match=said) as caught:
        seed_words.read_words(typed)
    told = f"{caught.value!r} {caught.value.hint} {caught.value.__context__!r}"
    assert not any(word in told.split() for word in typed.split())


def test_new_wallets_have_words_of_their_own() -> None:
    store = MemoryStore()
    first, second = (Account.create_in(store, f"wallets/{n}.json", REGTEST) for n in "ab")
    assert len(first.words().split()) == 12
    assert first.words() != second.words()
    found = Account.find(store, "wallets/a.json", REGTEST)
    assert found is not None
    assert found.words() == first.words()
    assert found.script == first.script
    assert address(found.words(), 0, 0, REGTEST) == first.address
    assert not any(word in repr(found).split() for word in found.words().split())


def test_a_wallet_without_words_goes_on() -> None:
    secret = secrets.token_hex(32)
    raw = f'{{"format": 1, "chain": "regtest", "name": "old", "secret": "{secret}"}}'
    old = Account.parse("old", raw.encode(), REGTEST)
    assert old.internal_key == KeyPair(bytes.fromhex(secret)).public
    with pytest.raises(InvalidInput, match="has no words: an earlier version made it"):
        old.words()


def test_words_of_another_key_are_not_shown() -> None:
    raw = f'{{"format": 1, "chain": "regtest", "name": "old", "secret": "{"11" * 32}", "words": "{LEGAL}"}}'
    with pytest.raises(InvalidInput, match="belong to another key"):
        Account.parse("old", raw.encode(), REGTEST).words()


def test_no_word_list_is_read_before_a_wallet_is_made() -> None:
    code = "import grail, sys; grail.connect; print('bip39_slip39.mnemonic' in sys.modules)"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert done.stdout == "False\n"
