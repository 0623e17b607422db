"""Maps with real operators, a real node, real proofs, two state folders, and the shell."""

from __future__ import annotations

from dataclasses import replace

import pytest
from drivers.shell import grail as shell
from drivers.shell import told
from sample_apps.map_apps import SIZE, three_stories

import grail
from grail.storage.private_files import ensure_private_folder
from grail_devnet import Devnet

pytestmark = [pytest.mark.devnet, pytest.mark.nightly]


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_STATE_HOME", str(tmp_path_factory.mktemp("s")))
        with (
            Devnet("maps", operators=4, quorum=3, progress=lambda _: None) as devnet,
            grail.connect(devnet.file, progress=False, funds=10_000_000) as net,
        ):
            yield net


def test_three_apps_work_from_a_second_state_folder(running, tmp_path):
    folder = ensure_private_folder(tmp_path / "other")
    file = replace(running.session.file, folder=folder)
    three_stories(running, lambda: grail.connect(file, progress=False))
    assert len([*(folder / "apps").glob("*.maps")]) == 3


def test_the_shell_deploys_uses_and_shows_maps_and_notes(running, tmp_path):
    ann, _ = map(running.wallet, ("ann", "ben"))
    ann.issue(1_000, "TIN")
    far = grail.Account.generate("far", running.session.network.chain).address
    running.mine()
    (tmp_path / "winners.csv").write_text(f"who,units\nben,70\n{far},1\n")
    winners, by_ann = f"winners=@{tmp_path / 'winners.csv'}", ("--wallet", "ann")
    drop = (
        "sample_apps.map_apps:Airdrop",
        "token=TIN",
        "giver=ann",
        "stock=70",
        winners,
        "--name",
        "DROP",
    )
    assert "winners: 2 entries, 71 in all" in shell("app", "deploy", *drop, *by_ann).stderr
    told("app", "deploy", "sample_apps.map_apps:PrivatePool", "--name", "MIX", *by_ann)
    running.mine()
    assert told("app", "use", "DROP", "claim", "--wallet", "ben")["wrote"] == {"claimed[ben]": True}
    state = told("app", "show", "DROP")["state"]
    assert (state["winners"], state["claimed"]) == ({"ben": 70, far: 1}, ["ben"])
    assert "winners: 2 entries" in shell("app", "show", "DROP").stdout
    told("app", "use", "MIX", "deposit", "ann:0", *by_ann)
    running.wallet("unseen")  # a withdrawal to a known address would warn
    paid = told("app", "use", "MIX", "withdraw", "note=ann:0", "--wallet", "unseen")
    assert paid["gets"] == {"sats": SIZE}
    refused = shell("app", "use", "MIX", "withdraw", "987654321", *by_ann)
    assert refused.returncode
    assert "987654321" not in refused.stderr
