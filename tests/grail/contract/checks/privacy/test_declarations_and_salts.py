"""No declaration of `Private` is silently ignored, and harmless code is accepted in silence."""

from collections import Counter

import pytest
from generators.written_modules import import_source
from merged_methods import compare
from reference_models.unique_apps import choices
from sample_apps.private_actions import find_marked_place, make_app

from grail.contract.checks.privacy.annotations import find_unchecked_annotations
from grail.contract.checks.privacy.suspects import find_certain_leaks, find_likely_leaks
from grail.contract.language.private import PrivacyError
from grail.contract.pipeline.pooled_compiler import trace_trials


def list_warned_places(app):
    traced = trace_trials(app)
    runs = traced.runs
    leaks = [*find_unchecked_annotations(traced.layout, runs), *find_certain_leaks(app, runs)]
    findings = dict.fromkeys([*find_likely_leaks(app, runs), *leaks])
    return [f"{file}:{line}" for (file, line), *_ in findings]


@pytest.mark.parametrize(
    ("field", "type_", "number"),
    [
        ("U64", "U64", "code"),
        ("Terms", "Terms", "code.size"),
        ("list[U64] = [...] * 2", "Annotated[list[U64], Length(2)]", "sum(code)"),
    ],
)
def test_a_deploy_cannot_store_a_private_argument_in_the_field_of_its_name(field, type_, number):
    start = f"def start(self, tx, code: Private[{type_}]):  # here\n    assert {number} > 1"
    app = make_app("pass", "", f"code: {field}\n{start}")
    with pytest.raises(PrivacyError, match=find_marked_place(app)):
        trace_trials(app)


def test_a_field_with_a_default_may_have_the_name_of_a_private_argument():
    start = "def start(self, tx, kept: Private[Hash]):\n    self.kept = grail.hash(kept)"
    assert list_warned_places(make_app("pass", "", start)) == []


def test_private_in_a_constructor_is_found():
    constructor = "def __init__(self, boss: Private[Owner]):  # here\n    self.boss = boss"
    app = make_app("pass", "", constructor)
    assert list_warned_places(app) == [find_marked_place(app)]


@pytest.mark.parametrize(
    ("base", "type_", "count"),
    [("PooledApp", "U64", 1), ("grail.Interface", "U64", 1), ("PooledApp", "Hidden", 0)],
)
def test_an_override_that_omits_private_is_found(base, type_, count):
    app = import_source(f"""
Hidden = grail.Private[U64]
class Base({base}):
    @action
    def run(self, tx, n: Hidden) -> None: ...
class App(Base, PooledApp):
    @action
    def run(self, tx, n: {type_}) -> None:
        assert n > 1
""").App
    assert list_warned_places(app) == [find_marked_place(app)] * count


@pytest.mark.parametrize(
    ("type_", "line"),
    [
        ("Annotated[list[Terms], Length(2)]", "size, salt = n[1]"),
        ("Annotated[list[tuple[U64, Bytes32]], Length(2)]", "size, salt = n[1]"),
        ("Signed[Terms]", "n.require_signed(self.key); size, salt = n"),
    ],
)
@pytest.mark.parametrize(("inputs", "count"), [("size, salt", 0), ("size", 1)])
def test_a_salt_counts_in_a_list_and_in_a_signed_message(type_, line, inputs, count):
    body = f"{line}\nself.kept = grail.hash({inputs})"
    app = make_app(body, f"n: Private[{type_}]", "key: PublicKey")
    assert len(list_warned_places(app)) == count


@pytest.mark.parametrize(
    "expression",
    [
        "reveal(sum(1 for k in (1, 5) if n > k) - (n, 3).count(7))",
        "reveal(1 if n > 5 else -1) - 2",
        "reveal(n if n > 5 else -1)",
    ],
)
def test_a_revealed_int_may_be_negative(expression):
    app = make_app(f"tx.emit('Clue', value={expression})")
    counts = Counter()
    compare(app, counts)
    assert counts["calls accepted"]
    assert choices(app) == []


def test_reveal_does_not_publish_which_type_a_private_branch_has_chosen():
    with pytest.raises(PrivacyError):
        trace_trials(make_app("tx.emit('Clue', value=reveal(I64(1) if n > 5 else U64(1)))"))
