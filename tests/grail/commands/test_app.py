"""`grail app` from the shell: deploy a class from a file, use it, look at it."""

from __future__ import annotations

import io
import json
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import pytest
import typer
from drivers.shell import grail as shell
from drivers.shell import told

import grail
from grail.apps.batch.rules import Exchange
from grail.cli import build
from grail.client.async_app import AsyncDeployedApp
from grail_devnet.local.connection import LocalConnection

pytestmark = pytest.mark.devnet

JAR = """
from grail import Guarded, Owner, PooledApp, Price, Token, OracleKey, U64, action

class Jar(PooledApp):
    coin: Token
    oracle: OracleKey
    most: U64 = 100

    class Note(Guarded):
        owner: Owner

    @action
    def put(self, tx, amount: U64, by: Owner):
        "Put some in, in somebody's name."
        tx.require(amount <= self.most, "too much for this jar")
        tx.pay_in(self.coin, amount)
        tx.open(self.Note(owner=by))

    @action
    def take(self, tx, note: Note, price: Price):
        price.require_signed(self.oracle, within=6)
        tx.require(tx.sender == note.owner, "not yours")
        tx.pay_out(self.coin, 1)
        tx.close(note)
"""


@pytest.fixture
def net(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[LocalConnection]:
    with grail.local(1, 1, proofs=False) as net:
        monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(net))
        monkeypatch.chdir(tmp_path)
        monkeypatch.setattr(sys, "path", [*sys.path])  # a command adds the app's folder
        (tmp_path / "jar.py").write_text(JAR)
        net.wallet("alice").issue(1_000, "GOLD")
        net.wallet("bob")
        net.mine()
        yield net
    sys.modules.pop("jar", None)


def test_an_app_from_the_shell(net: LocalConnection, tmp_path: Path) -> None:
    oracle = grail.Oracle()
    given = ("coin=GOLD", f"oracle={oracle.key:#x}", "--name", "JAR", "-w", "alice")
    assert told("app", "deploy", "jar.py:Jar", *given)["app"] == "JAR"
    net.mine()
    assert told("app", "use", "JAR", "put", "50", "by=bob", "-w", "alice")["gets"] == {"GOLD": -50}
    net.mine()
    shown = told("app", "show", "JAR")
    assert shown["state"]["holds"] == {"GOLD": 50}
    assert [each["owner"] for each in shown["positions"]] == ["bob"]
    assert "put(amount, by): Put some in" in shown["actions"][0]
    price = oracle.sign(net.app("JAR"), 5)
    (tmp_path / "price.json").write_text(json.dumps(dict(price)))
    told("app", "use", "JAR", "take", "1", "@price.json", "-w", "bob")
    helped = net.app("JAR").take.__doc__  # its class Note is not grail.Note
    assert [line.split()[0] for line in helped.splitlines() if "given as" in line] == ["price:"]


@pytest.fixture
def jar(net: LocalConnection) -> Callable[[], int]:
    """A jar from the shell; what is in it."""
    given = ("coin=GOLD", f"oracle={grail.Oracle().key:#x}", "--name", "JAR", "-w", "alice")
    told("app", "deploy", "jar.py:Jar", *given)
    net.mine()
    return lambda: net.app("JAR").state.holds.get("GOLD", 0)


def test_a_preview_in_the_shell_sends_nothing(jar: Callable[[], int]) -> None:
    put = ("app", "use", "JAR", "put", "50", "by=bob", "-w", "alice", "--preview")
    seen = told(*put)
    assert (seen["gets"], seen["coins"][0]["owner"]) == ({"GOLD": -50}, "bob")
    assert "Preview: put" in (shown := shell(*put)).stdout
    assert (shown.stderr, jar()) == ("nothing was sent\n", 0)


def answered(monkeypatch: pytest.MonkeyPatch, answer: str) -> subprocess.CompletedProcess[str]:
    """A preview in a terminal, with what a person types."""
    typed = io.StringIO(answer)
    monkeypatch.setattr(typed, "isatty", lambda: True)
    monkeypatch.setattr(sys, "stdin", typed)
    return shell("app", "use", "JAR", "put", "50", "by=bob", "-w", "alice", "--preview")


def test_whoever_leaves_the_question_open_sends_nothing(
    jar: Callable[[], int], monkeypatch: pytest.MonkeyPatch
) -> None:
    done = answered(monkeypatch, "")  # Ctrl-D
    assert (done.returncode, jar()) == (130, 0)
    assert "grail: stopped" in done.stderr


@pytest.mark.parametrize(("answer", "holds"), [("y\n", 50), ("n\n", 0), ("\n", 0)])
def test_a_preview_asks_a_person_whether_to_send_it(
    jar: Callable[[], int], monkeypatch: pytest.MonkeyPatch, answer: str, holds: int
) -> None:
    done = answered(monkeypatch, answer)
    assert (done.returncode, jar()) == (0, holds)
    assert ("alice paid 50 GOLD" in done.stdout) == (holds == 50)


def test_the_shell_limits_how_much_worse_an_action_may_come_out(
    jar: Callable[[], int], monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: list[int] = []
    call = AsyncDeployedApp.call

    async def noted(*given: Any, slippage: int, **named: Any) -> Any:
        asked.append(slippage)
        return await call(*given, slippage=slippage, **named)

    monkeypatch.setattr(AsyncDeployedApp, "call", noted)
    put = ("app", "use", "JAR", "put", "5", "by=bob", "-w", "alice")
    told(*put)
    told(*put, "--slippage", "0")
    assert (asked, jar()) == ([50, 0], 10)
    too_high = shell(*put, "--slippage", "10001").stderr
    assert "--slippage" in too_high
    assert "10000" in too_high


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("deploy", "jar", "-w", "alice"), "expected FILE:CLASS"),
        (("deploy", "none.py:Jar", "-w", "alice"), "none.py: no such file"),
        (("deploy", "jar.py:Pot", "-w", "alice"), "has no app 'Pot'"),
        (("deploy", "jar.py:Jar", "5", "-w", "alice"), "expected NAME=VALUE"),
        (("deploy", "jar.py:Jar", "coin=GOLD", "-w", "alice"), "oracle is missing"),
        (("use", "JAR", "put", "1", "-w", "alice"), "is called 'JAR' here"),
    ],
)
@pytest.mark.usefixtures("net")
def test_what_is_wrong_is_said_in_one_line(words: tuple[str, ...], said: str) -> None:
    done = shell("app", *words)
    assert done.returncode == 2
    assert said in done.stderr.splitlines()[0]


SHOP = """
from grail import Owner, PooledApp, Seal, Secret, U64, action

class Shop(PooledApp):
    name: str
    keeper: Owner
    seal: Seal
    total: U64 = 0

    @action
    def rename(self, tx, name: str, fee_limit: U64, once: bool):
        tx.require(not once or fee_limit > 0, "once needs a limit")
        self.name = name
        self.total = fee_limit

    @action
    def show(self, tx, secret: Secret):
        tx.require(secret.opens(self.seal), "another number")
        self.total = secret.number
"""


def test_arguments_are_read_by_their_declared_type(net: LocalConnection, tmp_path: Path) -> None:
    secret, file = dict(grail.Secret(7)), tmp_path / "secret.json"
    (tmp_path / "shop.py").write_text(SHOP)
    file.write_text(json.dumps(secret))
    net.wallet("007")
    given = ("name=2027", "keeper=007", "seal=@secret.json", "--name", "SHOP", "-w", "alice")
    told("app", "deploy", "shop.py:Shop", *given)
    net.mine()
    assert net.app("SHOP").state.name == "2027"
    use = ("app", "use", "SHOP", "-w", "alice", "--preview")
    for text in ("007", "no", "0xCafe", "@home", "bob", "a=b"):
        state = told(*use, "rename", f"name={text}", "fee_limit=5000", "once=no")["state"]
        assert (state["name"], state["total"]) == (text, 5_000)
    assert told(*use, "rename", "12", "0x10", "YES")["state"]["name"] == "12"
    for encoding in ("utf-8-sig", "utf-16"):
        file.write_text(json.dumps(secret, indent=2), encoding)
        assert told(*use, "show", "@secret.json")["state"]["total"] == 7

    def is_refused(*words: str) -> bool:
        done = shell(*use, *words)
        return done.returncode == 2 and str(secret["salt"]) not in done.stderr

    for number in (None, float("nan"), "n/a", 7.9, True, [7]):
        file.write_text(json.dumps({**secret, "number": number}))
        assert is_refused("show", "@secret.json"), number
    with file.open("wb") as large:
        large.truncate(3 << 30)
    assert is_refused("show", "@secret.json")
    for words in ("x 1.000 no", f"x {'9' * 5_000} no", "x 1 maybe", "\udcff 1 no", "x 1 no more"):
        assert is_refused("rename", *words.split()), words[:20]
    assert is_refused("rename", "name=a", "name=b", "fee_limit=1", "once=no")


TICKS = """
from grail import I64, U128, Owner, PooledApp, action

class Ticks(PooledApp):
    keepers: list[Owner] = [...] * 2
    ticks: list[I64] = [...] * 2
    price: U128 = 0

    @action
    def move(self, tx, by: I64, price: U128):
        self.ticks[0] += by
        self.price = price
"""


@pytest.mark.nightly
def test_the_shell_takes_lists_and_wide_numbers(net: LocalConnection, tmp_path: Path) -> None:
    (tmp_path / "ticks.py").write_text(TICKS)
    net.wallet("bob")
    given = ("keepers=alice,bob", "ticks=-60,7", "--name", "TICKS", "-w", "alice")
    told("app", "deploy", "ticks.py:Ticks", *given)
    net.mine()
    use = ("app", "use", "TICKS", "move", "by=-5", f"price={2**128 - 1}", "-w", "alice")
    state = told(*use, "--preview")["state"]
    assert state["keepers"] == ["alice", "bob"]
    assert (state["ticks"], int(state["price"])) == ([-65, 7], 2**128 - 1)


def test_the_shell_pays_a_link(net: LocalConnection) -> None:
    link = f"bitcoin:{net.wallet('bob').address}?amount=0.00001"
    assert shell("pay", "5000", link, "-w", "alice").returncode == 2
    assert shell("pay", "5000", "-w", "alice").returncode == 2
    told("pay", link, "-w", "alice")
    net.mine()
    assert net.wallet("bob").balance().sats == 100_001_000


def test_the_shell_places_fills_cancels_and_takes_back_orders(net: LocalConnection) -> None:
    alice = net.wallet("alice")
    alice.issue(10**8, "USD"), alice.issue(10**8, "EUR")
    market = alice.deploy(
        Exchange, asset_a="USD", asset_b="EUR", fee=30, a=10**7, b=10**7, name="X"
    )
    net.mine()
    order = ("app", "place", "X", "USD:10000", "sats:1500", "-w", "alice", "--delay", "144")
    placed = [told(*order, f"least={9_000 + n}", "--fee-rate", "5") for n in range(4)]
    assert {each["fee"] // each["vsize"] for each in placed} == {5}
    net.mine()
    ids = [each["id"] for each in placed]
    assert {each["id"] for each in told("app", "show", "X")["positions"]} == set(ids)
    assert all(each in shell("app", "show", "X").stdout for each in ids)
    assert told("app", "use", "X", "cancel", ids[0], "-w", "alice")["gets"]["USD"] == 10_000
    told("app", "use", "X", "clear", ",".join(ids[1:3]), "-w", "bob")
    net.mine(144)
    back = ("app", "take-back", "X", ids[3], "-w", "alice")
    assert [told(*back, "--once", "key")["earlier"] for _ in range(2)] == [False, True]
    assert not market.positions
    for wrong in (
        back,
        order,
        (*order, "least=1", "least=2"),
        (*order, "least=9000", "usd:5"),
        (*order, "least=9000", "fee_rate=5"),
        (*order, "least=9000", "once=5"),
        ("app", "use", "X", "cancel", "abc:0", "-w", "alice"),
    ):
        assert shell(*wrong).returncode == 2, wrong


def test_each_verb_that_pays_takes_a_fee_rate() -> None:
    def verbs(command: Any) -> Iterator[Any]:
        yield command
        for each in getattr(command, "commands", {}).values():
            yield from verbs(each)

    options = {v.name: {p.name for p in v.params} for v in verbs(typer.main.get_command(build()))}
    lacking = {name for name, has in options.items() if "once" in has and "fee_rate" not in has}
    assert lacking == {"raise-fee"}  # its rate is an argument


WAGES = """
from typing import Annotated
from grail import Length, Owner, PooledApp, Token, U64, action

class Wages(PooledApp):
    coin: Token

    def start(self, tx, gifts: Annotated[list[U64], Length(2)]):
        tx.pay_in(self.coin, sum(gifts))

    @action
    def send(self, tx, payments: Annotated[list[tuple[Owner, U64]], Length(1, 2)]):
        for to, amount in payments:
            tx.pay_out(self.coin, amount, to=to)
"""


@pytest.mark.nightly
def test_a_list_is_typed_or_read_from_a_file(net: LocalConnection, tmp_path: Path) -> None:
    (tmp_path / "wages.py").write_text(WAGES)
    (tmp_path / "may.csv").write_text("name,amount\nbob,100\n")
    given = ("coin=GOLD", "gifts=200,300", "--name", "W", "-w", "alice")
    told("app", "deploy", "wages.py:Wages", *given)
    for payments in ("bob:5,bob:20", "payments=@may.csv"):
        net.mine()
        done = shell("app", "use", "W", "send", payments, "-w", "alice")
        assert done.returncode == 0, done.stderr
    assert "100 in all" in done.stderr  # a header was left out, so the user is told what was read
    net.mine()
    assert net.wallet("bob").balance().units("GOLD") == 125
    assert told("app", "show", "W")["state"]["holds"] == {"GOLD": 375}
