"""Descriptors as wallets export them and people paste them, and watch-only wallets' files."""

import json
import traceback

import pytest
from btclib_wallet.descriptors import add_checksum
from drivers.outside_wallet import OutsideWallet
from hypothesis import example, given, settings
from hypothesis import strategies as st

from grail.bitcoin.network import MAINNET, REGTEST
from grail.errors import InvalidInput, TooNew
from grail.storage.store import MemoryStore
from grail.wallet import seed_words
from grail.wallet.account import Account, WatchOnlyAccount
from grail.wallet.descriptors import MAX_DESCRIPTOR_TEXT, parse_descriptor

CAROL = OutsideWallet()
KEY = parse_descriptor(CAROL.descriptor, REGTEST)
HARDENED = 2**31
WIF = "cVpF924EspNh8KjYsfhgY96mmxvT6DgdWiTYMtMjuM74hJaU5psW"

BIP86_XPUB = "xpub6BgBgsespWvERF3LHQu6CnqdvfEvtMcQjYrcRzx53QJjSxarj2afYWcLteoGVky7D3UKDP9QyrLprQ3VCECoY49yfdDEHGCtMMj92pReUsQ"
BIP86_ADDRESS = "bc1p5cyxnuxmeuwuvkwfem96lqzszd02n6xdcjrs20cac6yqjjwudpxqkedrcr"


def write(branch="0", mark="h", function="tr", wallet=CAROL):
    origin = f"{wallet.fingerprint}/86{mark}/1{mark}/0{mark}"
    return f"{function}([{origin}]{wallet.xpub}/{branch}/*)"


def test_the_first_key_is_that_of_bip_86_and_of_a_wallet_with_the_same_words():
    text = f"tr([73c5da0a/86'/0'/0']{BIP86_XPUB}/<0;1>/*)"
    account = WatchOnlyAccount.from_descriptor("a", text, MAINNET, shared=True)
    words = seed_words.parse_mnemonic("abandon " * 11 + "about")
    assert account.address == BIP86_ADDRESS == Account.from_words("b", MAINNET, words).address
    path = (86 + HARDENED, HARDENED, HARDENED, 0, 0)
    origin = bytes.fromhex("73c5da0a") + b"".join(step.to_bytes(4, "little") for step in path)
    assert account.owner.origin == origin


def export_as_core(receiving):
    entries = [
        {"desc": add_checksum(write("0", function="wpkh")), "active": True, "internal": False},
        {"desc": add_checksum(write("1")), "active": True, "internal": True},
        {"desc": receiving, "active": True, "internal": False},
    ]
    return json.dumps({"wallet_name": "w", "descriptors": entries}, indent=2)


EXPORTS = [
    lambda text: text,
    lambda text: f'  "{text}"\n',
    lambda text: "\n".join(text[start : start + 64] for start in range(0, len(text), 64)),
    lambda text: f"# Receive and change descriptor:\n{text}\n\n# Change:\n{write('1')}\n",
    lambda text: json.dumps({"descriptor": text, "blockheight": 0, "label": "bdk"}),
    export_as_core,
    lambda text: json.dumps({"internal": [write("1")], "receive": [text]}),
    lambda text: f'{{"result": {export_as_core(text)}, "id": 1}}'.replace("/", "\\/"),
    lambda text: f"p2tr:\n  importdescriptors '{export_as_core(text)}'\n",
    lambda text: f'      "desc": "{text}",',
    lambda text: json.dumps({"bip86": {"desc": text}, "bip48": {"desc": "tr(H,multi_a(M,...))"}}),
    lambda text: f"Descriptor: {text[:60]}\n{text[60:]}\nLabel: savings (old)",
    lambda text: f"{text}\nLabel: savings",
]


@settings(max_examples=90, derandomize=True, deadline=None)
@given(
    text=st.builds(write, st.sampled_from(["0", "<0;1>"]), st.sampled_from("h'")),
    finish=st.sampled_from([str, add_checksum]),
    export=st.sampled_from(EXPORTS),
    newline=st.sampled_from(["\n", "\r\n"]),
    encoding=st.sampled_from([None, "utf-8", "utf-8-sig", "utf-16"]),
)
def test_every_spelling_gives_the_same_key(text, finish, export, newline, encoding):
    saved = export(finish(text)).replace("\n", newline)
    assert parse_descriptor(saved.encode(encoding) if encoding else saved, REGTEST) == KEY


def test_a_known_layout_keeps_its_key_beside_other_descriptors():
    other = write(wallet=OutsideWallet("dave"))
    texts = [f"was: {other}\n{write()}", json.dumps({"old": other, "descriptor": write()})]
    assert [parse_descriptor(text, REGTEST) for text in texts] == [KEY, KEY]
    change = parse_descriptor(write("1"), REGTEST)
    assert parse_descriptor(f"{write('1')}\n{write()}", REGTEST) == change


def test_an_accounts_own_key_is_accepted_only_as_a_plain_key():
    with pytest.raises(InvalidInput) as rejected:
        parse_descriptor(write().replace("/0/*", ""), REGTEST)
    assert "/0/*" in rejected.value.hint
    own_key = parse_descriptor(rejected.value.hint.split()[-1], REGTEST)
    assert own_key.key != KEY.key
    assert own_key.origin == KEY.origin[:-8]
    assert parse_descriptor(f"tr({CAROL.keys.xpub('m/86h/1h/0h/0/0')})", REGTEST).key == KEY.key


@pytest.mark.parametrize("form", ["02{}", "03{}", "tr({})"])
def test_a_bare_public_key_is_a_descriptor(form):
    assert parse_descriptor(form.format(KEY.key.hex()), REGTEST).key == KEY.key


@pytest.mark.parametrize("form", ["{}", "0x{}", '"{}"\n'])
def test_X6_digits_that_may_be_a_secret_key_are_rejected_and_not_quoted(form):
    with pytest.raises(InvalidInput) as caught:
        parse_descriptor(form.format(KEY.key.hex()), REGTEST)
    assert KEY.key.hex() not in f"{caught.value} {caught.value.hint}"


@settings(max_examples=60, derandomize=True, deadline=None)
@given(st.integers(0, len(CAROL.descriptor) + 8), st.text("0aZ'h/*<;>()[],#é ", max_size=2))
@example(len(CAROL.descriptor) - 3, ") ")
def test_a_typo_never_gives_another_key(position, typed):
    text = add_checksum(CAROL.descriptor)
    try:
        found = parse_descriptor(text[:position] + typed + text[position + 1 :], REGTEST)
    except InvalidInput:
        return
    assert found == KEY


@settings(max_examples=60, derandomize=True, deadline=None)
@given(st.text(max_size=30) | st.binary(max_size=30) | st.text(max_size=20).map("tr({})".format))
@example("[" * 5_000)
@example("tr(" * 5_000)
@example('{"descriptors": 5}')
def test_any_other_text_is_invalid_input(text):
    with pytest.raises(InvalidInput):
        parse_descriptor(text, REGTEST)


def test_each_descriptor_that_cannot_be_used_has_a_reason_of_its_own():
    texts = [
        write(function="wpkh"),
        f"tr({KEY.key.hex()},pk({KEY.key.hex()}))",
        f"tr({BIP86_XPUB}/0/*)",
        f"tr({CAROL.xpub}/0h/*)",
        f"{CAROL.descriptor}#aaaaaaaa",
        f"{write()}\n{write(wallet=OutsideWallet('dave'))}",
        CAROL.descriptor[:-1],
        CAROL.xpub,
        " " * (MAX_DESCRIPTOR_TEXT + 1),
        None,
    ]
    reasons = set()
    for text in texts:
        with pytest.raises(InvalidInput) as caught:
            parse_descriptor(text, REGTEST)
        reasons.add(str(caught.value))
    assert len(reasons) == len(texts)


@pytest.mark.parametrize("secret", [CAROL.root, CAROL.root[:-1], WIF, WIF[:-2], "zoo wrong zebra"])
@pytest.mark.parametrize("form", ["{}", "tr({})", "tr({}/0/*)", "wpkh({})", '{{"desc": "tr({})"}}'])
def test_X6_a_private_key_is_rejected_and_never_quoted(secret, form):
    with pytest.raises(InvalidInput) as caught:
        parse_descriptor(form.format(secret), REGTEST)
    assert secret[4:14] not in "".join(traceback.format_exception(caught.value))


def test_X6_a_private_key_that_is_wrapped_over_lines_is_rejected():
    with pytest.raises(InvalidInput):
        parse_descriptor(f"tr({CAROL.root[:9]}\n{CAROL.root[9:]}/0/*)", REGTEST)


FILE = {
    "format": 2,
    "chain": "regtest",
    "name": "carol",
    "key": KEY.key.hex(),
    "origin": KEY.origin.hex(),
    "parent": CAROL.keys.xpub("m/86h/1h/0h/0"),
    "shared": False,
    "salt": "07" * 32,
}


def test_the_file_has_format_2_and_opens_as_the_same_wallet():
    store, account = MemoryStore(), WatchOnlyAccount("carol", KEY, REGTEST, salt=b"\x07" * 32)
    account.save_if_missing(store, "wallets/carol.json")
    assert json.loads(store.read("wallets/carol.json")) == FILE
    again = Account.find(store, "wallets/carol.json", REGTEST)
    assert (again.script, again.owner) == (account.script, KEY)
    assert again.blinding_secret("a") == account.blinding_secret("a")
    with pytest.raises(InvalidInput):  # the same key, but another address
        WatchOnlyAccount("carol", KEY, REGTEST, shared=True).save_if_missing(
            store, "wallets/carol.json"
        )


@pytest.mark.parametrize(
    "change",
    [{"key": "ff" * 32}, {"key": "00"}, {"origin": "00"}, {"shared": 1}, {"salt": None}, {"parent": 1}, {"chain": "main"}],
)  # fmt: skip
def test_a_damaged_file_is_invalid_input(change):
    with pytest.raises(InvalidInput) as caught:
        Account.parse("carol", json.dumps(FILE | change).encode(), REGTEST)
    assert not isinstance(caught.value, TooNew)
