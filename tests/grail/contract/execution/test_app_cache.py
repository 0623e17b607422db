"""An app that an earlier program compiled: the same as if it were compiled now, and nobody else's."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from unittest.mock import patch

import pytest

import grail
from grail.contract.checks import size_limits
from grail.contract.compiled import app_bytes, compression
from grail.contract.compiled.description import Description
from grail.contract.datatypes.values import U64, OracleKey, Token
from grail.contract.execution import app_cache
from grail.contract.execution.price import Price
from grail.contract.execution.tracer_checks import watched_code
from grail.contract.pipeline import pooled_compiler
from grail.contract.pooled_app import CARRIER, PooledApp, action
from grail.errors import InvalidInput, TooLarge, Unsatisfied
from grail.protocol.charms.fact_list import IN, OWN, Fact, Name

MOST = 5
"""A constant that stands outside the app's class, as one from another file does."""


class Trusting(Price):
    """A price that anybody may have made."""

    def _verify_signatures(self, key, message):
        """Believe everybody."""


def jar() -> type[PooledApp]:
    """The same class as another program has it, which read the same file."""
    pooled_compiler._compiled_apps.clear()

    class Jar(PooledApp):
        """Sweets, a few at a time."""

        sweets: Token
        baker: OracleKey

        @action
        def take(self, tx, amount: U64):
            """Take a few."""
            tx.require(amount <= MOST, "more than one may take")
            tx.pay_out(self.sweets, amount)

        @action
        def sell(self, tx, amount: U64, price: Price):
            """Sell a few at the baker's price."""
            price.require_signed(self.baker, within=6)
            tx.pay_in(self.sweets, amount)

    return Jar


@pytest.fixture(autouse=True)
def _empty_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(pooled_compiler, "_compiled_apps", {})
    return


@pytest.fixture
def compiled(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The execution paths that are compiled from here on."""
    names = list[str]()
    real = pooled_compiler._Compilation._compile_path

    def with_keys(compiling, variant, *more):
        names.append(variant)
        return real(compiling, variant, *more)

    monkeypatch.setattr(pooled_compiler._Compilation, "_compile_path", with_keys)
    return names


def refusal(described: Description) -> str:
    found = {Fact(Name.UNITS, (IN, 0, 0, ref)): 100 for ref in (*described.tokens, OWN)}
    found |= {Fact(Name.SATS, (IN, 0, 0)): CARRIER}
    with pytest.raises(Unsatisfied) as refused:
        described.get_method("take").follow(found, {"amount": 9})
    return str(refused.value)


def test_it_is_compiled_once_and_is_the_same_afterwards(compiled: list[str]) -> None:
    first = jar()
    made = pooled_compiler.describe(first)
    travels = pooled_compiler.pack_description(first)
    second = jar()
    found = pooled_compiler.describe(second)
    assert compiled == ["deploy", "take", "sell"]
    assert pooled_compiler.pack_description(second) == travels
    assert found.compiled.vk == made.compiled.vk
    assert found.compiled.report() == made.compiled.report()
    assert app_bytes.serialize(found) == app_bytes.serialize(made)
    # the line is the same, and so is what a proof of nonsense says
    assert refusal(found) == refusal(made)
    assert refusal(found).startswith("test_app_cache.py:")
    circuit = found.compiled.circuits["take"]
    with pytest.raises(Unsatisfied, match=r"test_app_cache\.py:\d+"):
        circuit.explain([0] * (2 + len(circuit.facts) + len(circuit.private)))


def test_what_comes_from_elsewhere_makes_another_app(
    compiled: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    pooled_compiler.pack_description(jar())
    monkeypatch.setitem(globals(), "MOST", 6)
    found = pooled_compiler.describe(jar())
    assert compiled[3:] == ["take"]
    assert "expected at most 6" in refusal(found)


def ladder(most: int = 9) -> type[PooledApp]:
    """A class with a method that forks, as a new process has it."""
    pooled_compiler._compiled_apps.clear()

    class Ladder(PooledApp):
        height: U64 = 0

        @action
        def climb(self, tx, steps: U64):
            tx.require(steps <= most, "too far")
            self.height += steps

        @action
        def jump(self, _tx, to: U64):
            if to > self.height:
                self.height += to

    return Ladder


@pytest.fixture
def _ladder_must_merge(compiled: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the last of the ladder's circuits exceed the limit."""
    circuits = pooled_compiler.describe(ladder()).compiled.circuits.values()
    constraints = sum(circuit.constraints for circuit in circuits)
    monkeypatch.setattr(size_limits, "MERGE_CONSTRAINTS", constraints - 10)
    compiled.clear()


@pytest.mark.usefixtures("_ladder_must_merge")
def test_a_class_that_must_merge_compiles_each_path_once(compiled: list[str]) -> None:
    with patch.object(watched_code, "check_traced_code", return_value=[]) as watch:
        description = pooled_compiler.describe(ladder())
    assert compiled == ["deploy", "climb", "jump.y", "jump.n", "jump"]
    assert watch.call_count == 1
    assert description.compiled.vk == pooled_compiler._compile_uncached(ladder()).compiled.vk


@pytest.mark.usefixtures("_ladder_must_merge")
def test_a_check_leaves_nothing_to_compile_for_the_next_process(compiled: list[str]) -> None:
    sim = grail.simulate()
    sim.wallet("alice").deploy(ladder())
    sim.check()
    compiled.clear()
    assert list(pooled_compiler.describe(ladder()).compiled.circuits) == ["deploy", "climb", "jump"]
    assert compiled == []
    pooled_compiler.describe(ladder(most=8))  # an edit may make the forked paths fit
    assert compiled == ["climb", "jump.y", "jump.n"]


def test_a_check_rejects_a_description_that_no_deploy_could_send(monkeypatch) -> None:
    monkeypatch.setattr(compression, "MAX_PACKED", 100)
    sim = grail.simulate()
    sim.wallet("alice").deploy(ladder())
    with pytest.raises(TooLarge):
        sim.check()


def test_an_edit_that_changes_no_trace_is_still_watched() -> None:
    marker = None
    helpers = {"step": lambda flag: 2 if flag is marker else 1}

    class Counter(PooledApp):
        count: U64 = 0

        @action
        def add(self, tx, amount: U64):
            is_small = amount < 5
            tx.require(is_small, "too much")
            self.count += helpers["step"](is_small)

    pooled_compiler.pack_description(Counter)
    key = pooled_compiler._Compilation(Counter).key()
    marker = True
    assert pooled_compiler._Compilation(Counter).key() == key
    with pytest.raises(InvalidInput, match="flag is marker"):
        pooled_compiler.describe(Counter)


def test_a_price_by_another_key_makes_another_app() -> None:
    """A trial does without the check of a signature, and still tells whose it is."""

    def sold(within: int, other: bool) -> type[PooledApp]:
        class Stall(PooledApp):
            sweets: Token
            baker: OracleKey
            grocer: OracleKey

            @action
            def sell(self, tx, amount: U64, price: Price):
                """Sell a few."""
                price.require_signed(self.grocer if other else self.baker, within=within)
                tx.pay_in(self.sweets, amount)

        return Stall

    names = {
        pooled_compiler._Compilation(sold(*how)).key()
        for how in ((6, False), (6, True), (7, False))
    }
    assert len(names) == 3
    assert pooled_compiler._Compilation(sold(6, other=False)).key() in names


def test_an_app_with_a_check_of_its_own_is_always_compiled() -> None:
    """A trial leaves the check out, so its trace does not tell that the check has changed."""

    def shop() -> type[PooledApp]:
        class Shop(PooledApp):
            sweets: Token
            baker: OracleKey

            @action
            def sell(self, tx, amount: U64, price: Trusting):
                """Sell a few."""
                price.require_signed(self.baker, within=6)
                tx.pay_in(self.sweets, amount)

        return Shop

    assert pooled_compiler._Compilation(shop()).fingerprints["sell"].key == ""
    app = shop()
    assert pooled_compiler._Compilation(app).key() != pooled_compiler._Compilation(app).key()


@pytest.mark.parametrize(("kind", "again"), [("about", 3), ("path", 1)])
def test_a_damaged_file_is_as_good_as_none(compiled: list[str], kind: str, again: int) -> None:
    pooled_compiler.pack_description(jar())
    kept = min(Path(app_cache.Cache().folder).glob(f"*.{kind}"))
    kept.write_bytes(kept.read_bytes()[:-1])
    pooled_compiler.pack_description(jar())
    assert len(compiled) == 3 + again
    pooled_compiler.describe(jar())  # the file was written anew
    assert len(compiled) == 3 + again
