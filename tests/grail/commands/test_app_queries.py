"""`grail app list`, `call`, `history` and `events`."""

from contextlib import nullcontext

import pytest
from drivers import shell

import grail
from grail import I64, U64, action


class Meter(grail.PooledApp):
    level: U64 = 0

    @action
    def raise_to(self, tx, level: U64):
        tx.emit("Left", level=self.level)
        self.level = level
        tx.emit("Reached", level=level)

    def shifted(self, by: I64):
        if by == 0:
            raise ValueError("no shift")
        return I64(self.level) + by

    def history(self):
        """Has the name of a method of every app's handle."""
        return self.level, self.level > 0


@pytest.fixture(scope="module", autouse=True)
def receipts():
    """Two confirmed calls, and an unconfirmed one."""
    with grail.local(1, 1, proofs=False) as net, pytest.MonkeyPatch.context() as patch:
        patch.setattr(grail, "connect", lambda _name: nullcontext(net))
        alice = net.wallet("alice")
        meter = alice.deploy(Meter(), name="METER")
        sent = []
        for level in (1, 2, 30_000):
            net.mine()
            sent.append(alice.use(meter.raise_to(level)))
        yield sent


def read_json(command):
    [value] = shell.told("app", *command.split()).values()
    return value


def test_a_view_method_prints_only_its_result():
    assert shell.grail("app", "call", "METER", "shifted", "-5").stdout == "29995\n"
    assert read_json("call METER shifted by=1") == 30_001
    assert read_json("call METER history") == [30_000, True]


@pytest.mark.parametrize(
    ("command", "code", "named"),
    [
        ("call METER raise_to 5", 2, "grail app use"),
        ("call METER level", 2, "shifted"),
        ("call METER shifted", 2, "by"),
        ("call METER shifted 0", 1, "no shift"),
        ("events METER Reched", 2, "Reached"),
    ],
)
def test_a_wrong_query_fails_with_what_the_user_needs(command, code, named):
    result = shell.grail("app", *command.split())
    assert (result.returncode, result.stdout) == (code, "")
    assert named in result.stderr


def test_the_history_is_filtered_by_count_height_and_depth(receipts):
    def read_levels(options):
        return [row["level"] for row in read_json(f"history METER {options}")]

    _, first, _, last = read_json("history METER")
    assert (first["action"], first["sender"]) == ("raise_to", "alice")
    assert (last["txid"], last["height"]) == (str(receipts[-1].txid), None)
    assert read_levels("--limit 1") == [30_000]
    assert read_levels(f"--since {first['height']}") == [2, 30_000]
    assert read_levels("--confirmations 1") == [0, 1, 2]
    assert "level 30,000" in shell.grail("app", "history", "METER").stdout


def test_events_are_filtered_by_name_before_the_limit_applies(receipts):
    assert [event["name"] for event in read_json("events METER")] == ["Left", "Reached"] * 3
    events = read_json("events METER Reached --limit 2")
    assert [event["values"]["level"] for event in events] == [2, 30_000]
    assert (events[0]["txid"], events[0]["index"]) == (str(receipts[1].txid), 1)
    assert read_json("events METER --confirmations 99") == []
    lines = shell.grail("app", "events", "METER").stdout.splitlines()
    [line] = [line for line in lines if "Reached(level 30,000)" in line]
    assert line.split()[1] == events[1]["txid"]


def test_the_list_has_each_app_with_an_id_that_opens_it_and_no_tokens(monkeypatch):
    with grail.connect(None) as net, net.undo():
        net.wallet("alice").issue(100, "GOLD")
        contract = str(net.app("METER").contract)
        entry = {"app": "METER", "contract": contract, "actions": ["raise_to"]}
        assert read_json("list") == [entry]
        assert read_json(f"call {contract} shifted 1") == 30_001
        monkeypatch.setattr(net.labels, "format_token", str)  # as for another user's app
        assert read_json("list") == [entry | {"app": None}]
        assert contract in shell.grail("app", "list").stdout
