"""The report of what each action shows, and the warnings about likely leaks."""

import pickle

import pytest
from sample_apps.private_actions import MAP, SET, find_marked_place, make_app

import grail
from grail.contract.checks.privacy.annotations import find_unchecked_annotations
from grail.contract.checks.privacy.suspects import find_certain_leaks, find_likely_leaks
from grail.contract.pipeline.pooled_compiler import trace_trials
from grail.errors import InvalidInput


def list_warned_places(app):
    traced = trace_trials(app)
    runs = traced.runs
    leaks = [*find_unchecked_annotations(traced.layout, runs), *find_certain_leaks(app, runs)]
    findings = dict.fromkeys([*find_likely_leaks(app, runs), *leaks])
    return [f"{file}:{line}" for (file, line), *_ in findings]


def test_the_report_has_each_public_use_of_each_argument():
    app = make_app(
        "assert age > 17 and box.size > 0\n"
        "self.kept = grail.hash(bid, salt)\n"
        "self.sizes[1] = sum(items)\n"
        "if reveal(bid > 5):\n"
        "    tx.pay_out(SATS, 2_000, to=tx.sender)  # here",
        "age: U64, bid: Private[U64], salt: Note, items: Annotated[list[U64], Length(1, 2)], box: Box",
        "sizes: list[U64] = [0, 0]\nclass Box(Guarded):\n    size: U64",
    )
    report = grail.disclosures(app)
    assert [(row.action, row.argument, row.visibility, row.where) for row in report] == [
        ("run", "age", "hides", ""),
        ("run", "bid", "hashes", "App.kept"),
        ("run", "bid", "reveals", f"the circuit, by {find_marked_place(app)}"),
        ("run", "salt", "hashes", "App.kept"),
        ("run", "items", "shows", "App.sizes"),
        ("run", "items", "shows", "the circuit, by its length"),
        ("run", "box", "shows", "the transaction's inputs"),
    ]
    for text in (str(report), report._repr_html_(), repr(pickle.loads(pickle.dumps(report)))):
        for subject in ("few possible values", "implies", "coins", "timing", "tx.sender"):
            assert subject in text


def test_a_long_report_omits_no_row():
    names = [f"argument{number}" for number in range(40)]
    total = " + ".join(names)
    app = make_app(f"self.total = {total}\ntx.mint(self.total)", ": U64, ".join([*names, ""]))
    report = grail.disclosures(app)
    assert repr(report) == str(report)


def test_the_report_takes_an_instance_or_a_deployed_app():
    app = make_app("self.kept = grail.hash(n, salt)", "n: Private[U64], salt: Note")
    expected = list(grail.disclosures(app))
    with grail.local(1, 1, automine=True, proofs=False) as chain:
        for net in grail.simulate(), chain:
            alice = net.wallet("alice")
            instance = app(boss=alice)
            deployed = alice.deploy(instance)
            assert (
                list(grail.disclosures(instance)) == list(grail.disclosures(deployed)) == expected
            )
        with pytest.raises(InvalidInput) as caught:
            grail.disclosures(chain.app(deployed.contract))
        assert "net.app(" in caught.value.hint


def test_the_report_needs_a_class():
    with pytest.raises(InvalidInput, match="Poll"):
        grail.disclosures("Poll")


@pytest.mark.parametrize(
    ("body", "salt_type", "is_guessable"),
    [
        ("self.kept = grail.hash(n)", "Note", True),
        ("self.kept = grail.hash(n, tx.sender, self.kept)", "Note", True),
        ("self.seen.add(grail.hash(grail.hash(n)))  # here", "Note", True),
        ("self.kept = grail.hash(n, salt)", "Private[U64]", True),
        ("self.kept = grail.hash(n, salt); self.seen.add(salt)", "Hash", True),
        ("self.kept = grail.hash(n, salt.size)", "Terms", True),
        ("self.kept = grail.hash(n, self.seen.has(grail.hash(salt)))", "Note", True),
        ("h = grail.hash(salt); self.kept = grail.hash(n, h); self.seen.add(h)", "Note", True),
        (
            "h = grail.hash(salt); self.kept = grail.hash(n, h); self.seen.add(reveal(h))",
            "Note",
            True,
        ),
        ("self.kept = grail.hash(n, salt); self.seen.add(grail.hash(n))  # here", "Note", True),
        ("h = grail.hash(salt); assert h in self.seen; self.kept = grail.hash(n, h)", "Note", True),
        ("h = grail.hash(salt); assert h == self.kept; self.kept = grail.hash(n, h)", "Note", True),
        ("assert salt in self.seen; self.kept = grail.hash(n, salt)", "Private[Hash]", True),
        ("assert grail.hash(salt) in self.seen; self.kept = grail.hash(n, salt)", "Note", False),
        ("assert grail.hash(salt) == self.kept; self.kept = grail.hash(n, salt)", "Note", False),
        ("h = grail.hash(salt); assert h != 0; self.kept = grail.hash(n, h)", "Note", False),
        (
            "h = grail.hash(salt); assert h != self.kept; self.kept = grail.hash(n, h)",
            "Note",
            False,
        ),
        ("assert salt != 0; self.kept = grail.hash(n, salt)", "Private[Hash]", False),
        (
            "h = grail.hash(salt); assert grail.hash(h) in self.seen; self.kept = grail.hash(n, h)",
            "Note",
            False,
        ),
        ("self.kept = grail.hash(n, salt)", "Note", False),
        ("self.kept = grail.hash(n, salt); self.seen.add(reveal(grail.hash(salt)))", "Note", False),
        (
            "self.kept = grail.hash(n, salt); tx.emit('E', e=grail.hash(salt) in self.seen)",
            "Note",
            False,
        ),
        ("self.kept = grail.hash(n, salt)", "Private[Bytes32]", False),
        ("self.kept = grail.hash(n, salt)", "Hash", False),
        ("self.kept = grail.hash([n, salt])", "Private[Terms]", False),
        ("self.kept = grail.hash(grail.hash(n), grail.hash(salt))", "Note", False),
        ("assert salt.opens(self.seal); self.kept = grail.hash(n, salt.number)", "Secret", False),
        ("assert grail.hash(n) == self.kept", "Note", False),
        ("self.kept = reveal(grail.hash(n))", "Note", False),
    ],
)
def test_a_published_hash_without_a_salt_is_warned_of(body, salt_type, is_guessable):
    app = make_app(body, f"n: Private[U64], salt: {salt_type}", f"{SET}\nseal: Seal")
    assert list_warned_places(app) == [find_marked_place(app)] * is_guessable


@pytest.mark.parametrize(
    ("line", "is_linking"),
    [
        ("self.seen.add(grail.hash(leaf, 'voted'))  # here", True),
        ("self.seen.add(grail.hash(leaf, n)); self.total = n  # here", True),
        ("self.seen.add(grail.hash(grail.hash(leaf), 'voted'))  # here", True),
        ("self.seen.add(grail.hash(note, 'voted'))", False),
        ("self.seen.add(grail.hash(leaf, note))", False),
        ("self.seen.add(reveal(grail.hash(leaf, 'voted')))", False),
        ("self.seen.add(grail.hash(leaf, 'voted')); assert tx.sender == self.boss", False),
    ],
)
def test_a_nullifier_of_a_public_leaf_is_warned_of(line, is_linking):
    body = f"leaf = grail.hash(note)\nassert leaf in self.seen\n{line}"
    app = make_app(body, "n: U64, note: Note", SET)
    assert list_warned_places(app) == [find_marked_place(app)] * is_linking


@pytest.mark.parametrize("note_type", ["Note", "Private[Hash]"])
@pytest.mark.parametrize(
    ("rule", "published", "is_leak"),
    [
        ("self.leaves[n] == leaf", "leaf, vote", True),
        ("self.by_id[n] == leaf", "leaf, vote", True),
        ("leaf in self.leaves", "leaf, 'voted'", True),
        ("leaf in self.leaves", "note, 'voted'", False),
        ("leaf == self.kept", "leaf, 'next'", False),
    ],
)
def test_a_leaf_of_a_stored_list_is_public(rule, published, is_leak, note_type):
    body = f"leaf = grail.hash(note)\nassert {rule}\nself.kept = grail.hash({published})"
    fields = "leaves: list[Hash] = [0, 0]; by_id: grail.Map[U64, Hash] = grail.Map(capacity=3)"
    app = make_app(body, f"n: U64, note: {note_type}, vote: Private[bool]", fields)
    assert list_warned_places(app) == [find_marked_place(app)] * is_leak


@pytest.mark.parametrize(
    ("line", "is_revealing"),
    [
        ("h = grail.hash(h, 1) if n > 5 else grail.hash(1, h)  # here", True),
        ("h = grail.hash(h, not n)  # here", True),
        ("h = grail.hash(h, max(n, 5))  # here", True),
        ("assert self.scores[n] > 5 or self.total > 5  # here", True),
        ("h = grail.hash(h, 1) if reveal(n > 5) else grail.hash(1, h)", False),
        ("h = grail.hash(h, n) if self.total > 5 else grail.hash(n, h)", False),
        ("if n > 5: self.total += 1", False),
        ("m = n if n < 100 else 0\nif m > self.total: tx.pay_in(SATS, m)", False),
    ],
)
def test_a_fork_that_alone_shows_an_undeclared_argument_is_warned_of(line, is_revealing):
    body = f"h = grail.hash(note)\n{line}\nassert h == self.kept"
    app = make_app(body, "n: U64, note: Note", MAP)
    assert list_warned_places(app) == [find_marked_place(app)] * is_revealing
    if is_revealing:
        assert list_warned_places(make_app(body, "n: Private[U64], note: Note", MAP)) == []


@pytest.mark.parametrize(("type_", "count"), [("U64", 1), ("Private[U64]", 0)])
def test_private_on_a_helper_alone_is_found(type_, count):
    helper = "def _check(self, n: Private[U64], other: 'Unknown' = 0):  # here\n    assert n > 5"
    app = make_app("self._check(n)", f"n: {type_}", helper)
    assert list_warned_places(app) == [find_marked_place(app)] * count


def test_a_simulated_deploy_rejects_an_unsalted_hash_in_a_large_class(monkeypatch):
    monkeypatch.setattr("grail.simulation.compiling.BUDGET", 1)
    alice = grail.simulate().wallet("alice")
    with pytest.raises(grail.errors.InvalidInput, match="salt"):
        alice.deploy(make_app("self.kept = grail.hash(n, 77)"), boss=alice)
