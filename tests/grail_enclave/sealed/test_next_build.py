"""An operator's key goes on to the next build of the enclave, and to no other."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace

import pytest
from adversaries.forged_documents import PCRS
from scenarios.peers_world import IMAGE, NEXT, NEXT_PCRS
from scenarios.quorum import first_state
from scenarios.sealing_world import Operator, key_service, seated

from grail.crypto.schnorr import KeyPair
from grail.errors import InvalidInput, Unavailable
from grail_enclave.group.attested_peers import TEXT
from grail_enclave.system.host_calls import COMMIT, STAGE, HostClient

OLD, NEW, STRANGE = IMAGE[0], NEXT[0], bytes([0xEE]) * 48
MEMBERS = [KeyPair.generate().public for _ in range(4)]


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with key_service(tmp_path_factory.mktemp("kms")) as server:
        yield server


@pytest.fixture
def operator(served, tmp_path):
    """An operator with a seat, whose enclave runs the old build."""
    tmp_path.chmod(0o700)
    made = Operator.of(tmp_path, served)
    run(made, accepted=(IMAGE,))
    return made


def run(operator, *, accepted=None, pcrs=PCRS):
    """One process of an enclave; its key. It learns from the chain which builds are accepted."""

    async def main():
        async with operator.enclave(pcrs=pcrs) as start:
            if accepted is not None:
                seated(start)
                start.records.put(TEXT, first_state(MEMBERS, 3, *sorted(accepted)).serialize())
                await start.keeper.keep()
            return start.key.public

    with operator.host():
        return asyncio.run(main())


def test_K12_a_key_goes_on_to_a_build_that_the_quorum_accepted_and_to_no_other(operator, served):
    key = run(operator)
    for number, build in enumerate((NEW, STRANGE)):
        with pytest.raises(InvalidInput, match="a policy for the build"):
            run(operator.moved(served, f"too-soon-{number}", OLD, build))
    assert run(operator, accepted=(IMAGE, NEXT)) == key, "nothing was lost by the attempts"
    with pytest.raises(InvalidInput, match="a policy for the build"):
        run(operator.moved(served, "both", OLD, STRANGE))

    between = operator.moved(served, "between", OLD, NEW)
    assert run(between) == key
    last = between.moved(served, "last", NEW)
    assert run(last, pcrs=NEXT_PCRS) == key
    with pytest.raises(Unavailable, match="AccessDenied"):
        run(last)  # the old build, on what the new one has sealed


def test_K6_a_build_that_the_quorum_dropped_gets_no_key_again(operator, served):
    run(operator, accepted=(IMAGE, NEXT))
    between = operator.moved(served, "on-the-way", OLD, NEW)
    key = run(between)
    last = between.moved(served, "new-alone", NEW)
    assert run(last, accepted=(NEXT,), pcrs=NEXT_PCRS) == key
    with pytest.raises(InvalidInput, match="a policy for the build"):
        run(last.moved(served, "back-again", OLD, NEW), pcrs=NEXT_PCRS)


def test_K3_another_build_opens_no_store(operator):
    with pytest.raises(Unavailable, match="AccessDenied"):
        run(operator, pcrs=NEXT_PCRS)


def test_a_key_that_the_settings_leave_out_is_named(operator, served):
    moved = replace(operator.moved(served, "forgotten", OLD), earlier=())
    with pytest.raises(Unavailable, match="add that key to `earlier_keys`"):
        run(moved)


LARGE = {b"votes/%d" % number: bytes([number]) * 10_000 for number in range(12)}


class Crash(BaseException):
    """The end of an enclave's process."""


def large_records(operator, *, store=False):
    """One process of an enclave. Returns the large records that it found."""

    async def main():
        async with operator.enclave() as start:
            for name, value in LARGE.items() if store else ():
                start.records.put(name, value)
            await start.keeper.keep()
            return dict(start.records.items(b"votes/"))

    with operator.host():  # an enclave retries a write without end
        return asyncio.run(asyncio.wait_for(main(), 30))


@pytest.mark.parametrize(
    ("call", "failure"), [(STAGE, Crash), (COMMIT, Crash), (COMMIT, Unavailable("no answer"))]
)
def test_P9_records_beyond_one_call_move_to_a_new_key_and_a_crash_loses_none(
    operator, served, monkeypatch, call, failure
):
    """The enclave ends after a call that the host has carried out, or the answer is lost."""
    large_records(operator, store=True)
    monkeypatch.setattr("grail_enclave.system.host_calls.MAX_CALL", 60_000)
    monkeypatch.setattr("grail_host.storage.enclave_calls.PAGE_BYTES", 30_000)
    monkeypatch.setattr("grail_enclave.sealed.record_writer.PART_BYTES", 30_000)
    moved, ask, failures = operator.moved(served, "next", OLD), HostClient.ask, [failure]

    async def failing(line, kind, body=None):
        answer = await ask(line, kind, body)
        if kind == call and failures:
            raise failures.pop()
        return answer

    monkeypatch.setattr(HostClient, "ask", failing)
    with suppress(Crash):
        large_records(moved)
    assert not failures
    if call == STAGE:
        assert large_records(operator) == LARGE, "the old key alone still opens them"
        large_records(moved)
    assert large_records(replace(moved, earlier=())) == LARGE
