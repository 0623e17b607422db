"""An app's description as data: it comes back whole, and nothing else passes for it."""

from __future__ import annotations

import dataclasses
import hashlib

import pytest

from grail import codec
from grail.contract.compiled import app_bytes, compression
from grail.contract.compiled.description import Description
from grail.contract.datatypes.values import U64, Owner, Token
from grail.contract.pipeline.pooled_compiler import describe
from grail.contract.pooled_app import CARRIER, Guarded, PooledApp, action
from grail.errors import DecodeError, TooLarge, Unsatisfied
from grail.protocol.charms.fact_list import IN, OWN, Fact, Name


class Jar(PooledApp):
    """Sweets for those who ask nicely."""

    sweets: Token
    most: U64 = 5

    class Ticket(Guarded):
        """Who took some."""

        owner: Owner
        taken: U64

    @action
    def take(self, tx, amount: U64):
        """Take a few."""
        tx.require(amount <= self.most, "more than one may take")
        assert amount != 3, "three is unlucky"
        tx.open(self.Ticket(owner=tx.sender, taken=amount))
        tx.pay_out(self.sweets, amount)


@pytest.fixture(scope="module")
def jar() -> Description:
    return describe(Jar)


@pytest.fixture(scope="module")
def raw(jar: Description) -> bytes:
    return app_bytes.serialize(jar)


def facts(jar: Description) -> dict[Fact, int]:
    state = {"last_block": 5, "shares": 0, "opened": 2, "sweets": 77, "most": 5}
    found = {Fact(Name.STATE, (IN, 0, 0, i)): n for i, n in enumerate(state.values())}
    found |= {Fact(Name.UNITS, (IN, 0, 0, ref)): 100 for ref in jar.tokens}
    return found | {
        Fact(Name.UNITS, (IN, 0, 0, OWN)): 0,
        Fact(Name.SATS, (IN, 0, 0)): CARRIER,
        Fact(Name.SIGNER, (0,)): 99,
    }


def test_a_stranger_computes_the_same_from_the_bytes(jar: Description, raw: bytes) -> None:
    theirs = app_bytes.parse(compression.unpack(compression.pack(raw)), jar.compiled.bundle)
    assert app_bytes.serialize(theirs) == raw
    for described in (jar, theirs):
        outcome = described.get_method("take").follow(facts(jar), {"amount": 4})
        pool, ticket = outcome.way.coins
        assert [outcome.evaluate_terms(t) for t in ticket.fields] == [3, 99, 4]
        assert [outcome.evaluate_terms(t) for _, t in pool.units] == [0, 96]


def test_refusals_travel_without_files_and_lines(jar: Description, raw: bytes) -> None:
    theirs = app_bytes.parse(raw, jar.compiled.bundle)
    with pytest.raises(Unsatisfied) as ours:
        jar.get_method("take").follow(facts(jar), {"amount": 6})
    with pytest.raises(Unsatisfied) as strangers:
        theirs.get_method("take").follow(facts(jar), {"amount": 6})
    said = "more than one may take: amount is 6, expected at most 5"
    assert str(strangers.value) == said
    assert str(ours.value).startswith("test_app_bytes.py:")
    assert str(ours.value).endswith(said)
    with pytest.raises(Unsatisfied, match=r"^three is unlucky"):
        theirs.get_method("take").follow(facts(jar), {"amount": 3})
    assert __file__.encode() not in raw


def test_another_description_than_the_bundle_names_is_refused(jar: Description, raw: bytes) -> None:
    changed = raw.replace(b"more than one may take", b"send all that you have")
    assert compression.hash_unpacked(compression.pack(changed)) != jar.compiled.bundle.about
    with pytest.raises(DecodeError, match="not the one that its bundle names"):
        app_bytes.parse(changed, jar.compiled.bundle)


@pytest.mark.parametrize("name", ["Jar ", " Jar", "J\u0430r", "Jar\u200b", "Jar, the real one", ""])
def test_no_app_has_a_name_that_looks_like_anothers(
    jar: Description, raw: bytes, name: str
) -> None:
    version, _, *rest = codec.decode(raw, max_bytes=compression.MAX_UNPACKED)
    odd = codec.encode([version, name, *rest])
    bundle = dataclasses.replace(jar.compiled.bundle, about=hashlib.sha256(odd).digest())
    with pytest.raises(DecodeError, match="which can look like another app's name"):
        app_bytes.parse(odd, bundle)


@pytest.mark.parametrize(
    ("name", "forged"),
    [(b"taken", b"holds"), (b"taken", b"4, to"), (b"Ticket", b"Tick\nt"), (b"amount", b"all, a")],
)
def test_no_name_passes_for_what_stands_beside_it(
    jar: Description, raw: bytes, name: bytes, forged: bytes
) -> None:
    """A preview has them in one line: `Ticket 3  owner alice, taken 4, holds 5 GOLD`."""
    odd = raw.replace(name, forged)
    bundle = dataclasses.replace(jar.compiled.bundle, about=hashlib.sha256(odd).digest())
    with pytest.raises(DecodeError, match="a name that no class can have"):
        app_bytes.parse(odd, bundle)


@pytest.mark.parametrize(
    ("type_", "means"),
    [
        ("u64", "U128"),
        ("u128", "U128"),  # the bundle says u64
        ("u64", "Owner"),
        ("u64", "I64[sweets]"),
        ("u64", "I64[holds]"),
        ("u64", "I64[others]"),
        ("u64", "I64[4, to bob]"),
    ],
)
def test_no_field_is_shown_as_something_else(jar: Description, raw: bytes, type_, means) -> None:
    value = codec.decode(raw, max_bytes=compression.MAX_UNPACKED)
    _, fields, meant = value[2][0]
    fields[-1][1], meant[-1] = type_, means
    odd = codec.encode(value)
    bundle = dataclasses.replace(jar.compiled.bundle, about=hashlib.sha256(odd).digest())
    with pytest.raises(DecodeError):
        app_bytes.parse(odd, bundle)


@pytest.mark.parametrize(
    "edit",
    [
        lambda coins: coins.clear(),
        lambda coins: coins.reverse(),
        lambda coins: coins[1][1].pop(),
        lambda coins: coins[1].__setitem__(0, 7),
    ],
    ids=["no coins", "the pool last", "a field too few", "an unknown kind"],
)
def test_a_path_leaves_only_coins_that_the_classes_describe(jar: Description, raw, edit) -> None:
    value = codec.decode(raw, max_bytes=len(raw))
    [ways] = (method[5] for method in value[5] if method[0] == "take")
    edit(next(way for way in ways if len(way) > 2)[6])
    odd = codec.encode(value)
    bundle = dataclasses.replace(jar.compiled.bundle, about=hashlib.sha256(odd).digest())
    with pytest.raises(DecodeError):
        app_bytes.parse(odd, bundle)


@pytest.mark.parametrize("value", [None, [], {}, [1, "x", [], [], [], 3], [2, "x", [], [], [], []]])
def test_an_author_may_write_nonsense(jar: Description, value: object) -> None:
    odd = codec.encode(value)
    bundle = dataclasses.replace(jar.compiled.bundle, about=hashlib.sha256(odd).digest())
    with pytest.raises(DecodeError):
        app_bytes.parse(odd, bundle)


def test_what_is_packed_has_limits(raw: bytes) -> None:
    whole = compression.pack(raw)
    for odd in (b"", whole[:-1], whole + b"x", b"text"):
        with pytest.raises(DecodeError):
            compression.unpack(odd)
    with pytest.raises(TooLarge):
        compression.unpack(bytes(compression.MAX_PACKED + 1))
    with pytest.raises(TooLarge, match="128,000,001 bytes, expected at most 128,000,000"):
        compression.pack(bytes(compression.MAX_UNPACKED + 1))
    bomb = compression.lzma.compress(bytes(compression.MAX_UNPACKED + 1), preset=0)
    with pytest.raises(DecodeError, match="too long"):
        compression.hash_unpacked(bomb)
