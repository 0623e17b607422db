"""A user joins by an invite, trusts only his own node, and goes on when operators change."""

from __future__ import annotations

import json
import math
import os
import re
from contextlib import closing
from dataclasses import replace

import anyio
import httpx
import pytest
from scenarios.joined_world import NODE, World, card_of
from typer.testing import CliRunner

import grail
from grail import cli
from grail.connection import invites
from grail.crypto.schnorr import KeyPair
from grail.errors import (
    Incorrect,
    InsufficientFunds,
    InvalidInput,
    NotOnThisNetwork,
    QuorumNotReached,
    Refused,
    RuleBroken,
    Unavailable,
    WrongArguments,
)
from grail.page.views import ACTIONS, VIEWS
from grail.protocol.attestation import pcr
from grail.protocol.attestation.challenge import document_fields
from grail.protocol.attestation.user_data import Claim
from grail.protocol.founding.charter import Invite
from grail.protocol.requests.frames import ATTEST, Frame
from grail.quorum import members
from grail.storage import network_file
from grail.types import OutPoint, Txid
from grail.web.server import Page
from grail_devnet.aws.nsm_module import EmulatedModule
from grail_devnet.local.attestation import IMAGE, Attestation
from grail_enclave.system.nsm import Module
from grail_host.serving.quota import Quota

LIAR = "https://liar.invalid"


@pytest.fixture(scope="module")
def started():
    authority = Attestation().authority
    with pytest.MonkeyPatch.context() as patch:  # tests make documents under the network's root
        patch.setattr(type(authority), "generate", lambda *_: authority)
        made = World()
    made.authority = authority
    with made.net:
        yield made


@pytest.fixture
def world(started, monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    started.reset(monkeypatch)
    return started


def refused(world, invite=None, kind=RuleBroken):
    with pytest.raises(kind) as caught:
        world.join(invite)
    assert not list(network_file.get_joined_folder().iterdir())
    return caught.value


def verdicts(world, joined) -> list[str]:
    found = {member.name: member.verdict for member in joined.members}
    return [found[seat.name] for seat in world.seats]


def urls(file) -> set[str]:
    return {operator.url for operator in file.operators}


def test_a_user_joins_without_a_token_and_is_told_what_that_proves(world) -> None:
    joined = world.join()
    assert verdicts(world, joined) == ["attested"] * 4
    assert network_file.find_devnet_or_joined() == joined.file
    assert {(o.url, o.certificate) for o in joined.file.operators} == {
        (seat.card.url, seat.card.certificate) for seat in world.seats
    }
    assert not any(host.token for host, _ in world.asked)
    assert {path for host, path in world.asked if host.is_unchecked} == {"files", "notices"}
    # The charter names no emulated authority, but its root is not AWS's.
    assert (world.charter.authority, joined.emulated) == (b"", True)
    for shown in (str(joined), joined._repr_html_()):
        assert all(
            part in shown
            for part in (invites.EMULATED_WARNING[:30], invites.TRUST_WARNING, "3 of 4")
        )


def test_one_answering_url_is_enough_although_all_founders_have_moved(world) -> None:
    for number, seat in enumerate(world.seats):
        world.move(seat, f"https://new{number}.invalid")
    world.seats[0].up = False
    joined = world.join(world.invite(None, "https://gone.invalid", "https://new2.invalid"))
    assert verdicts(world, joined) == ["silent", "attested", "attested", "attested"]
    assert urls(joined.file) == {seat.card.url for seat in world.seats}


def test_too_many_silent_operators_are_named(world) -> None:
    world.seats[0].up = world.seats[1].up = False
    replies = refused(world, kind=QuorumNotReached).replies
    assert [replies[seat.name][:6] for seat in world.seats] == ["silent"] * 2 + ["attest"] * 2
    world.seats[2].up = world.seats[3].up = False
    refused(world, world.invite(replace(world.charter, challenge=b"1")), Unavailable)
    refused(world, kind=Unavailable)  # the charter is in the cache by now


def test_D22_a_cut_or_mistyped_invite_is_refused_before_any_host_is_asked(world) -> None:
    text = world.invite()
    typo = text[:40] + ("A" if text[40] != "A" else "B") + text[41:]
    for false in (text[:-9], typo, world.seats[0].card.text(), "grail-invite:"):
        assert refused(world, false).rule == "InviteInvalid"
    assert not world.asked


def test_D22_an_invite_whose_charter_no_host_has_is_refused(world) -> None:
    false = Invite(bytes(32), (world.seats[0].card.url,))
    assert refused(world, false.text()).rule == "CharterUnknown"


def forged(world, **changes):
    """Serve another charter, as the author of a false invite does."""
    charter = replace(world.charter, **changes)
    world.files.append(charter.serialize())
    world.strangers[LIAR] = []
    return charter


def configured(world, **changes) -> str:
    return replace(world.charter.policy, **changes).to_json()


def test_D22_A13_another_charter_for_the_same_deploy_is_refused(world) -> None:
    zkbtc, token, pool = world.charter.bundles
    for changes in (
        {"bundles": (zkbtc, pool, token)},
        {"configuration": configured(world, max_fee=1)},
        {"authority": b"another"},
    ):
        assert refused(world, world.invite(forged(world, **changes), LIAR)).rule == "CharterDiffers"


def test_D22_a_forgers_own_operators_have_no_seats(world) -> None:
    keys = [KeyPair.generate() for _ in range(4)]
    cards = tuple(card_of(key, f"m{n}", f"https://m{n}.invalid") for n, key in enumerate(keys))
    charter = forged(world, cards=cards)
    notice = world.seats[0].notice
    statement = replace(notice.statement, seat=cards[0].seat(keys[0].public))
    world.strangers[LIAR] = [replace(notice, charter=charter.digest, statement=statement)]
    assert refused(world, world.invite(charter, LIAR)).rule == "CharterDiffers"


def test_D22_a_deploy_must_be_on_the_users_chain_and_final(world) -> None:
    network = world.charter.policy.network
    for changes, rule in (
        ({"grail_outpoint": OutPoint(Txid(bytes([7]) * 32), 0)}, "DeployMissing"),
        ({"k": 1_000}, "DeployNotFinal"),
    ):
        charter = forged(
            world, configuration=configured(world, network=replace(network, **changes))
        )
        assert refused(world, world.invite(charter, LIAR)).rule == rule


def test_R22_a_deploy_of_other_operators_under_the_true_charter_is_refused(world) -> None:
    """The seats are attested, and have the founders' names, but only one has a founder's card."""
    for seat in world.seats[1:]:
        seat.card_key = KeyPair.generate()
        seat.card = card_of(seat.card_key, seat.name, seat.card.url)
        seat.notice = seat.signed(world.charter, seat.card, 2)
    world.board = []
    error = refused(world, world.invite())
    assert (error.rule, error.got) == ("DeployFalse", "1")


@pytest.mark.parametrize("field", ["internal_key", "text"])
def test_R22_endorsements_of_another_first_roster_do_not_count(world, field) -> None:
    for seat in world.seats:
        seat.first = replace(seat.first, **{field: world.seats[0].card.key})
        seat.notice = seat.signed(world.charter, seat.card, 2)
    assert refused(world, world.invite()).rule == "DeployFalse"


def swapped(seat):
    """The seat's notice with the liar's card, signed by the liar's card key."""
    key = KeyPair.generate()
    false = replace(seat.notice, card=card_of(key, seat.name, LIAR), serial=99)
    return replace(false, signature=key.sign(false.digest))


def test_A5_a_swapped_card_is_refused_by_name_and_hides_no_true_one(world) -> None:
    world.strangers[LIAR] = [swapped(seat) for seat in world.seats]
    world.board = []
    world.seats[0].up = world.seats[1].up = False
    assert refused(world, world.invite(None, LIAR)).rule == "CardSwapped"
    world.seats[1].up = True
    joined = world.join(world.invite(None, LIAR))
    assert verdicts(world, joined) == ["CardSwapped", "attested", "attested", "attested"]
    assert LIAR not in urls(joined.file)


def test_a_member_cannot_take_another_members_name(world) -> None:
    seat = world.seats[0]
    seat.card = card_of(seat.card_key, world.seats[1].name, seat.card.url)
    seat.notice = seat.signed(world.charter, seat.card, 2)
    assert verdicts(world, world.join())[0] == "CardSwapped"


def attesting_as(world, seat, pcrs=None, authority=None):
    settings = world.charter.policy
    measured = {**dict(enumerate(IMAGE)), 16: pcr.measured(settings.to_json().encode())}
    module = Module(
        EmulatedModule.generate(authority or world.authority, measured | (pcrs or {})).answer
    )
    claim = Claim(settings.network.id, settings.digest, seat.operator.key)
    return lambda nonce: module.document(*document_fields(nonce, claim))


def test_A2_A16_a_wrong_build_is_refused_by_name(world) -> None:
    for seat in world.seats[:2]:
        seat.attests = attesting_as(world, seat, {0: b"\x09" * 48})
    why = refused(world)
    assert why.rule == "BuildWrong"
    assert [seat.name in why.detail for seat in world.seats] == [True, True, False, False]
    world.seats[1].attests = attesting_as(world, world.seats[1])
    joined = world.join()
    assert verdicts(world, joined) == ["BuildWrong", "attested", "attested", "attested"]
    assert world.seats[0].card.url not in urls(joined.file)


def test_A1_A4_A5_A13_a_document_must_be_new_genuine_and_the_seats_own(world) -> None:
    seat, other = world.seats[:2]
    old = seat.ask(Frame(ATTEST, bytes(32)))
    for attests, verdict in (
        (lambda _: old, "NonceWrong"),
        (lambda nonce: other.ask(Frame(ATTEST, nonce)), "CommitmentWrong"),
        (attesting_as(world, seat, authority=Attestation().authority), "RootUnknown"),
        (attesting_as(world, seat, {16: b"\x09" * 48}), "ConfigurationWrong"),
        (lambda _: 7, "silent"),
    ):
        seat.attests = attests
        assert verdicts(world, world.join())[0] == verdict


def test_joining_again_keeps_the_wallets_and_mends_the_files(world) -> None:
    with grail.join(world.invite(), name="club", **NODE) as net:
        address, folder = net.wallet("alice").address, net.session.file.folder
    (folder / invites.CHARTER_FILE).write_bytes(b"damaged")
    with pytest.raises(InvalidInput):
        grail.connect("club")
    (folder / network_file.FILE).write_bytes(b"damaged")
    with pytest.raises(InvalidInput):
        world.join(name="other")
    with grail.join(f' "{world.invite()[:50]}\n{world.invite()[50:]}" ', **NODE) as net:
        assert (net.name, net.existing("alice").address) == ("club", address)


def test_a_name_never_leads_to_another_networks_wallets(world) -> None:
    taken = network_file.get_joined_folder() / "club"
    taken.mkdir(mode=0o700)
    (taken / invites.CONFIGURATION_FILE).write_text(configured(world, max_fee=1))
    network_file.get_network_folder("dev").mkdir(mode=0o700)
    for name in ("club", "dev", "default", "../up", ""):
        with pytest.raises(InvalidInput):
            world.join(name=name)
    assert [path.name for path in taken.iterdir()] == [invites.CONFIGURATION_FILE]


def test_an_invite_needs_a_node_and_a_class_takes_none(world) -> None:
    with pytest.raises(WrongArguments):
        grail.join(world.invite())
    with pytest.raises(WrongArguments):
        grail.join("http://teacher.invalid:8765/#code", **NODE)


def test_a_password_in_the_nodes_url_stays_out_of_the_networks_file(world) -> None:
    with grail.join(world.invite(), node="http://ann:swordfish@node.invalid") as net:
        file = net.session.file
    assert "swordfish" not in (file.folder / network_file.FILE).read_text()
    assert file.node_cookie.read_text() == "ann:swordfish"


def test_a_session_finds_new_and_moved_operators_and_signs(world) -> None:
    file = world.join().file
    replace(file, operators=file.operators[2:]).save()  # as if two had just got their seats
    with grail.connect() as net, world.net.undo():
        assert net.session.file == file == network_file.find_devnet_or_joined()
        alice = net.wallet("alice")
        world.net.faucet(alice.address, 1_000_000)
        deposit = alice.deposit(100_000)
        with pytest.raises(InvalidInput) as early:
            alice.peg_in(deposit)
        assert "devnet" not in early.value.hint
        world.net.mine(6)
        world.seats[0].up = False
        world.move(world.seats[1], "https://new.invalid")
        alice.peg_in(deposit)
        assert "https://new.invalid" in urls(network_file.find_devnet_or_joined())


def test_an_old_file_is_checked_again_and_a_replayed_card_cuts_nobody_off(world) -> None:
    old = list(world.board)
    world.move(world.seats[0], "https://new.invalid")
    file = world.join().file
    world.seats[0].up, world.board = False, old
    world.move(world.seats[1], "https://newer.invalid")
    world.asked.clear()
    grail.connect().close()
    assert not world.asked
    os.utime(file.folder / network_file.FILE, (0, 0))
    grail.connect().close()
    assert urls(network_file.find_devnet_or_joined()) == {seat.card.url for seat in world.seats}


def test_a_wallet_opens_while_all_operators_are_down(world) -> None:
    file = world.join().file
    replace(file, operators=()).save()
    for seat in world.seats:
        seat.up = False
    with grail.connect() as net:
        world.asked.clear()
        net.session.finder._not_before += 3_600
        assert net.wallet("bob").balance().sats == 0
        assert not world.asked
        with pytest.raises(InsufficientFunds) as caught:
            net.wallet("bob").pay(1_000, net.wallet("bob"))
        assert "devnet" not in caught.value.hint
        assert "emulated" in str(net)


def test_D22_a_changed_configuration_is_not_used(world) -> None:
    world.join().file.configuration.write_text(configured(world, max_fee=1))
    with pytest.raises(Incorrect):
        grail.connect()
    world.join()
    grail.connect().close()


def test_a_joined_network_can_be_forked(world) -> None:
    with grail.join(world.invite(), **NODE) as net:
        height = net.height
        world.net.faucet(net.wallet("alice").address, 5_000)
        forks = grail.simulate(fork=net), grail.simulate(fork=net, height=height)
    assert [sim.wallet("alice").balance().sats for sim in forks] == [5_000, 0]


def test_an_open_session_does_not_undo_a_later_join(world) -> None:
    with grail.join(world.invite(), **NODE) as net:
        grail.join(world.invite(), **NODE | {"node": "http://other.invalid"}).close()
        assert net.roster.state.quorum == 3
    assert network_file.find_devnet_or_joined().node_url == "http://other.invalid"


def test_the_command_joins_and_its_verbs_then_find_the_network(world) -> None:
    def run(*words):
        result = CliRunner().invoke(
            cli.prune_unused_commands(cli.build(), words), words, catch_exceptions=False
        )
        return json.loads(result.stdout)

    options = "--node", NODE["node"], "--cookie", NODE["cookie"], "--name", "club", "--json"
    said = run("join", world.invite(), *options)
    assert (said["network"], said["quorum"], said["emulated"]) == ("club", 3, True)
    address = run("address", "--wallet", "alice", "--json")["address"]
    assert run("address", "--wallet", "alice", "--network", "club", "--json")["address"] == address
    with grail.connect("club") as net, pytest.raises(NotOnThisNetwork):
        net.faucet(address, 1_000)


def test_the_page_offers_no_faucet_and_no_mining(world) -> None:
    with grail.join(world.invite(), **NODE) as net:
        net.wallet("alice")
        with (
            closing(Page(lambda: net, VIEWS, ACTIONS)) as page,
            httpx.Client(trust_env=False) as at,
        ):
            shown = at.get(f"{page.url}wallets/alice").text
    assert "Peg in" in shown
    assert not re.search("Faucet|Mine a block", shown)


def test_a_host_that_hangs_does_not_hold_up_a_join(world, monkeypatch) -> None:
    monkeypatch.setattr(members, "GRACE_SECONDS", 0)
    answer = world._answer

    async def hanging(host, path, body):
        if host.url in (LIAR, world.seats[0].card.url):
            await anyio.sleep_forever()
        return await answer(host, path, body)

    monkeypatch.setattr(members, "SURVEY_TIMEOUT", math.inf)
    monkeypatch.setattr(world, "_answer", hanging)
    joined = world.join(world.invite(None, LIAR, world.seats[1].card.url))
    assert verdicts(world, joined) == ["silent", "attested", "attested", "attested"]


def test_A18_all_callers_together_get_a_limited_number_of_documents(world) -> None:
    service = replace(
        world.seats[0].operator.host.service, attestation_quota=Quota(2, 1, lambda: 0)
    )
    for _ in range(2):
        world.inner.portal.call(service.relay, Frame(ATTEST, bytes(32)))
    with pytest.raises(Refused) as caught:
        world.inner.portal.call(service.relay, Frame(ATTEST, bytes(32)))
    assert caught.value.rule == "QuotaExceeded"
    world.inner.portal.call(service.relay, Frame("status"))
