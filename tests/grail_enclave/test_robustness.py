"""Any bytes in, a typed refusal out: process alive, state unchanged, nothing told, bounded work."""

from __future__ import annotations

import ast
import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from harness import cpu
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from scenarios.enclave_world import KEYS, World, rule, sign, vote

import grail_enclave
from grail import codec
from grail.crypto.schnorr import KeyPair
from grail.errors import Incorrect, InvalidInput, Refused
from grail.protocol.requests import frames
from grail.protocol.requests.evidence import SigningRequest, TxEvidence
from grail.protocol.requests.frames import Frame
from grail.types import OutPoint, Txid
from grail_enclave.enclave import IGNORED, Enclave
from grail_enclave.rules import signing_rules
from grail_enclave.rules.case import RequestCase
from grail_enclave.rules.signing_rules import RULES, RequestRule, Stage
from grail_enclave.system import entropy

PACKAGE = Path(grail_enclave.__file__).parent


@pytest.fixture(scope="module")
def request_(shared: World) -> SigningRequest:
    return shared.request(shared.peg_in(*shared.paid()))


@pytest.fixture(scope="module")
def target(shared: World, request_: SigningRequest) -> Enclave:  # noqa: ARG001
    """One enclave that takes all the hostile bytes of this module."""
    return shared.enclave()


def hostile(enclave: Enclave, raw: bytes) -> str:
    """The rule that refuses the bytes; the state stays, and no secret is in the reply."""
    before = enclave.state_hash()
    reply = enclave.reply(raw)
    answer = reply.serialize()
    assert enclave.state_hash() == before
    assert not any(bytes([7, number]) * 16 in answer for number in range(1, len(KEYS) + 1))
    return "" if reply.refusal is None else reply.refusal.rule


values = st.recursive(
    st.none()
    | st.booleans()
    | st.integers(-(2**70), 2**70)
    | st.binary(max_size=80)
    | st.text(max_size=20),
    lambda inner: (
        st.lists(inner, max_size=5) | st.dictionaries(st.text(max_size=8), inner, max_size=4)
    ),
    max_leaves=20,
)


@settings(
    max_examples=300, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture]
)
@given(raw=st.binary(max_size=300))
def test_A14_any_bytes_as_a_frame(target: Enclave, raw: bytes) -> None:
    assert hostile(target, raw) == "FrameInvalid"


@settings(
    max_examples=150, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture]
)
@given(kind=st.sampled_from(frames.KINDS), body=values)
def test_A14_any_value_as_a_body(target: Enclave, kind: str, body: object) -> None:
    """Well-formed CBOR of every shape in every kind of frame."""
    try:
        raw = Frame(kind, body).serialize()
    except InvalidInput:
        return
    name = hostile(target, raw)
    assert name != "InternalError"
    harmless = frames.STATUS, frames.HEADERS, frames.BODY, frames.KEY_CARRIER
    kept = frames.KEYSTORE_ASK, frames.KEYSTORE_GET, frames.KEYSTORE_LIST
    assert name or kind in (*harmless, *kept, *IGNORED)


@settings(
    max_examples=300, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture]
)
@given(data=st.data())
def test_A14_good_request_with_bytes_changed(
    target: Enclave, request_: SigningRequest, data: st.DataObject
) -> None:
    """Flips, cuts and repeats inside a good vote frame: refused by name, never an internal error."""
    raw = bytearray(Frame(frames.VOTE, request_.serialize()).serialize())
    for _ in range(data.draw(st.integers(1, 4))):
        at = data.draw(st.integers(0, len(raw) - 1))
        match data.draw(st.sampled_from(["flip", "cut", "repeat", "zero"])):
            case "flip":
                raw[at] ^= 1 << data.draw(st.integers(0, 7))
            case "cut":
                del raw[at : at + data.draw(st.integers(1, 40))]
            case "repeat":
                raw[at:at] = raw[at : at + data.draw(st.integers(1, 40))]
            case _:
                raw[at : at + 8] = bytes(len(raw[at : at + 8]))
        if not raw:
            return
    if bytes(raw) == Frame(frames.VOTE, request_.serialize()).serialize():
        return
    enclave = target
    before = enclave.state_hash()
    reply = enclave.reply(bytes(raw))
    if reply.refusal is None:
        # A change that no rule reads, such as another witness of the deposit's own parent.
        assert enclave.state_hash() != before or reply.body is not None
        return
    assert reply.refusal.rule != "InternalError"
    assert enclave.state_hash() == before


def test_A14_next_request_is_served(target: Enclave, request_: SigningRequest) -> None:
    """After all of the above."""
    for raw in (b"", b"\xff" * 1_000, b"\x82", codec.encode(["vote", None]), b"\x9f" * 5_000):
        assert hostile(target, raw) == "FrameInvalid"
    assert vote(target, request_).refusal is None


def test_A14_deep_nesting(target: Enclave) -> None:
    assert hostile(target, b"\x81" * 100_000 + b"\x00") == "FrameInvalid"
    assert hostile(target, b"\x82\x64vote" + b"\x81" * 1_000 + b"\x00") == "FrameInvalid"


def test_S34_state_after_each_refusal(shared: World, request_: SigningRequest) -> None:
    """A request that fails at any rule, late ones included, leaves the state as it was."""

    def failing(inner: RequestRule) -> RequestRule:
        def check(case: RequestCase) -> object:
            inner.check(case)
            raise Refused(inner.name, "made to fail")

        return replace(inner, check=check)

    votes = shared.voted(request_)
    for index, inner in enumerate(RULES):
        broken = (*RULES[:index], failing(inner), *RULES[index + 1 :])
        enclave = shared.enclave()
        enclave._rules = broken
        before = enclave.state_hash()
        if Stage.SIGN in inner.stages:
            assert rule(sign(enclave, request_, votes)) == inner.name
            assert enclave.state_hash() == before
        if Stage.ADMIT in inner.stages and inner.step < signing_rules.VOTING_STEP:
            assert rule(vote(enclave, request_)) == inner.name
            assert enclave.state_hash() == before


@pytest.mark.parametrize(
    "fault",
    [RuntimeError("boom"), KeyError("x"), AssertionError(), ZeroDivisionError(), MemoryError()],
    ids=lambda fault: type(fault).__name__,
)
def test_S35_check_that_raises_is_no_check_that_passed(
    shared: World, request_: SigningRequest, fault: Exception
) -> None:
    """Whatever any one of the checks raises: no vote, no signature."""

    def broken(_case: RequestCase) -> object:
        raise fault

    assert refusals(shared, request_, broken) == {"InternalError"}


def test_S35_check_that_returns_nothing(shared: World, request_: SigningRequest) -> None:
    assert refusals(shared, request_, lambda _case: None) == {"InternalError"}


def refusals(
    shared: World, request_: SigningRequest, check: Callable[[RequestCase], object]
) -> set[str]:
    """What enclaves say, each with another one of its rules replaced by this check."""
    votes, found = shared.voted(request_), set[str]()
    for index, inner in enumerate(RULES):
        enclave = shared.enclave()
        changed = Replaced(inner.name, inner.step, inner.threats, inner.stages, check)
        enclave._rules = (*RULES[:index], changed, *RULES[index + 1 :])
        before = enclave.state_hash()
        if Stage.ADMIT in inner.stages:
            found.add(rule(vote(enclave, request_)))
        if Stage.SIGN in inner.stages:
            found.add(rule(sign(enclave, request_, votes)))
        # The last but one only says what the voting state refused: a fault there keeps a vote back.
        assert inner.name == "OutpointTaken" or enclave.state_hash() == before, inner.name
    return found


@dataclass(frozen=True)
class Replaced:
    """A rule's place, with another check in it."""

    name: str
    step: int
    threats: tuple[str, ...]
    stages: frozenset[Stage]
    check: Callable[[RequestCase], object]


def test_S35_check_that_is_left_out(shared: World, request_: SigningRequest) -> None:
    """Without a rule, what it establishes is missing: either a later one refuses, or the start did."""
    enclave = shared.enclave()
    votes = shared.voted(request_)
    for index, left in enumerate(RULES):
        enclave = shared.enclave()
        enclave._rules = (*RULES[:index], *RULES[index + 1 :])
        reply = sign(enclave, request_, votes)
        needed = {
            "Psbt",
            "Extracted",
            "Spent",
            "ParentHeights",
            "Spell",
            "Charmed",
            "CheckedTx",
        }
        if left.check.__annotations__["return"] in {*needed, "Decision"} and left.step != 6:
            assert rule(reply) in {"Unchecked", "NotDecided"}, left.name


def test_S35_internal_fault_is_a_refusal_without_words(
    shared: World, request_: SigningRequest
) -> None:
    """An exception that nobody foresaw becomes a signed refusal that holds its type alone."""

    class Broken:
        name, step, threats, stages = "PsbtInvalid", 1, (), frozenset(Stage)

        def check(self, case: RequestCase) -> object:
            raise RuntimeError(f"secret of {case.request.psbt.hex()}")

    enclave = shared.enclave()
    enclave._rules = (Broken(), *RULES[1:])
    reply = vote(enclave, request_)
    assert rule(reply) == "InternalError"
    assert reply.refusal is not None
    assert reply.refusal.message == "RuntimeError"


def test_S3_every_rule_runs_at_every_enclave(shared: World, request_: SigningRequest) -> None:
    """A vote runs steps 1 to 17, a signature 1 to 14 and 18; the trace shows it."""
    seen: list[tuple[str, str]] = []
    enclave = shared.enclave()

    def trace(_digest: bytes, name: str, verdict: str, _ns: int) -> None:
        seen.append((name, verdict))

    enclave._trace = trace
    vote(enclave, request_).unwrap()
    passed = [name for name, verdict in seen if verdict == "passed"]
    assert passed == [each.name for each in RULES if Stage.ADMIT in each.stages]
    assert {each.step for each in RULES if Stage.ADMIT in each.stages} == {
        1, 2, 3, 4, 5, 6, 7, 8, 13, 14, 15, 16, 17,
    }  # fmt: skip
    assert {each.step for each in RULES if Stage.SIGN in each.stages} == {
        1, 2, 3, 4, 6, 7, 8, 13, 14, 18,
    }  # fmt: skip


def test_S33_costly_requests_are_cheap_to_refuse(shared: World, request_: SigningRequest) -> None:
    """A megabyte of evidence that leads nowhere costs less than a hundred honest votes."""
    filler = tuple(
        TxEvidence(replace(shared.deploy, locktime=n).serialize()) for n in range(1, 200)
    )
    costly = replace(request_, evidence=(*request_.evidence, *filler))

    def cost(asked: SigningRequest) -> float:
        enclave = shared.enclave()
        return cpu.seconds(lambda: vote(enclave, asked), tries=1)

    assert vote(shared.enclave(), request_).refusal is None
    assert cost(costly) < 100 * cost(request_)


def test_A15_no_debug_verbs() -> None:
    """The kinds of frames are these; none dumps, resets or configures."""
    assert set(frames.KINDS) == {
        "status",
        "headers",
        "first_roster/sign",
        "first_roster/accept",
        "next_roster/sign",
        "next_roster/agree",
        "link/dial",
        "link/answer",
        "link/carry",
        "tick",
        "roster/say",
        "roster/expect",
        "roster/leave",
        "roster/view",
        "attest",
        "notice/sign",
        "keystore/put",
        "keystore/copy",
        "keystore/get",
        "keystore/list",
        "keystore/ask",
        "keystore/open",
        "record",
        "ancestors",
        "vote",
        "open",
        "promise",
        "ballot",
        "commit",
        "share",
        "key/begin",
        "key/deal",
        "key/finish",
        "key/group",
        "key/join",
        "key/reshare",
        "key/check",
        "key/take",
        "key/forget",
        "key/carrier",
        "key/carried",
        "epoch/close",
        "epoch/closed",
        "epoch/told",
        "body",
        "history",
    }


def test_I8_secrets_have_no_text_form() -> None:
    secret = entropy.seed(None)
    pair = KeyPair(secret)
    assert secret.hex() not in repr(pair)
    assert str(secret) not in repr(pair)


def test_A12_two_starts_draw_two_keys() -> None:
    drawn = {entropy.seed(None) for _ in range(20)}
    assert len(drawn) == 20


WALL_CLOCK = re.compile(
    r"\b(time\.(time|time_ns|localtime|gmtime|ctime|strftime)|datetime|from time import|calendar|CLOCK_REALTIME|CLOCK_TAI)\b"
)


def test_R16_no_wall_clock_in_the_package() -> None:
    """Host time decides nothing here: the package names no wall clock, only monotonic ones."""
    for path in PACKAGE.rglob("*.py"):
        assert not WALL_CLOCK.search(path.read_text()), path.name
    assert WALL_CLOCK.search("x = time.time()")


def test_no_environment_decides_anything() -> None:
    """No setting comes in by environment or by an import that is not the protocol's (A13)."""
    for path in PACKAGE.rglob("*.py"):
        tree = ast.parse(path.read_text())
        names = {node.attr for node in ast.walk(tree) if isinstance(node, ast.Attribute)}
        assert not names & {"environ", "getenv", "environb"}, path.name


def test_refusals_are_signed_over_the_frame(shared: World) -> None:
    """A refusal names the very frame it answers and verifies for no other."""
    enclave = shared.enclave()
    raw = Frame(frames.VOTE, b"junk").serialize()
    refusal = enclave.reply(raw).refusal
    assert refusal is not None
    refusal.verify(shared.network.id, KEYS[0].public, Frame.parse(raw).subject)
    with pytest.raises(Incorrect):
        refusal.verify(shared.network.id, KEYS[0].public, bytes(32))
    with pytest.raises(Incorrect):
        replace(refusal, rule="Other").verify(
            shared.network.id, KEYS[0].public, Frame.parse(raw).subject
        )


def test_I12_the_state_is_of_every_roster_that_was_on_record(
    shared: World, request_: SigningRequest
) -> None:
    """What was voted for under a record that a reorganisation took away is part of it, too."""
    enclave = shared.enclave()
    vote(enclave, request_).unwrap()
    (acting,) = enclave._epochs
    other = replace(acting.scope, roster=OutPoint(Txid(bytes(32)), 0))
    enclave._epochs._states[other] = enclave._create_acceptor((other,))
    before = enclave.state_hash()
    acting.memory.outpoints.clear()
    assert enclave.state_hash() != before
