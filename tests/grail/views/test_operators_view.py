"""The quorum's margin, and the replicas in their zones."""

import pickle
import re
from dataclasses import replace

import pytest

import grail
from grail.errors import NotOnThisNetwork
from grail.views.operators_view import OperatorsView, fetch_operators
from grail.views.replicas import OperatorCluster, Replica, ReplicaState, infer_replicas

STATES = {"A": ReplicaState.ACTIVE, "s": ReplicaState.STANDBY, "x": ReplicaState.DOWN}


def parse_view(layout):
    """Each word is an operator, with a letter for its replica in each of the zones a, b and c."""
    clusters = []
    for word in layout.split():
        letters = zip("abc", word, strict=True)
        replicas = [Replica(zone, STATES[letter]) for zone, letter in letters if letter != "."]
        clusters.append(OperatorCluster(word, tuple(replicas), answers="A" in word))
    return OperatorsView(tuple(clusters), quorum=3)


@pytest.mark.parametrize(
    ("layout", "margin", "critical_zones", "first_status"),
    [
        ("As. .As s.A As.", 1, [], "can sign"),
        ("xs. .As x.A xs.", -1, ["b"], "failing over"),
        ("xA. .As x.A xA.", 1, ["b"], "can sign"),
        ("xx. .As s.A As.", 0, [], "no answer"),
        ("A.. .A. ..A A..", 1, ["a"], "can sign"),
        ("x.. .A. ..A A..", 0, ["a", "b", "c"], "no answer"),
    ],
)
def test_the_margin_follows_the_live_replicas(layout, margin, critical_zones, first_status):
    view = parse_view(layout)
    assert (view.margin, view.critical_zones) == (margin, critical_zones)
    assert view.clusters[0].status == first_status
    for letter, state in STATES.items():
        assert view._repr_html_().count(f">{state}</text>") == layout.count(letter)
    assert pickle.loads(pickle.dumps(view)) == view


@pytest.mark.parametrize("problem", ["is_cut_off", "is_expelled"])
def test_an_operator_that_answers_but_cannot_vote_does_not_count(problem):
    first, *others = parse_view("As. .As s.A As.").clusters
    view = OperatorsView((replace(first, **{problem: True}), *others), 3)
    assert view.margin == 0


def test_a_failover_is_reported_until_the_new_active_replica_can_sign():
    first, *others = parse_view("xA. .As x.A xx.").clusters
    assert "under way" not in OperatorsView((first, *others), 3).summary
    assert "under way" in OperatorsView((replace(first, answers=False), *others), 3).summary


def test_no_cell_of_the_quorum_bar_is_above_a_zone():
    html = parse_view("x.. .A. ..A A..")._repr_html_()
    cells = re.findall(r'<rect x="([\d.]+)" y="\d+" width="([\d.]+)" height="12"', html)
    zones = re.findall(r'<rect x="([\d.]+)"[^>]* rx="8"', html)
    assert (len(cells), len(zones)) == (4, 3)
    assert max(float(x) + float(width) for x, width in cells) < min(map(float, zones))


def test_the_replicas_of_a_remote_cluster_are_unknown():
    replicas = infer_replicas(["<script>", "b"], answers=True)
    assert {replica.state for replica in replicas} == {"unknown"}
    view = OperatorsView((OperatorCluster("<script>", replicas, answers=True),), 1)
    assert "unknown" in view.summary
    assert "<script" not in view._repr_html_()


def test_a_killed_operator_is_down_here_and_unknown_from_elsewhere():
    with grail.local(1, 1, proofs=False) as net:
        assert net.operators().margin == 0
        net.network.kill("operator-01/enclave")
        view = net.operators()
        remote_view, _ = net.portal.call(fetch_operators, net.session, None)
        assert view.margin == remote_view.margin == -1
        assert view.clusters[0].replicas[0].state == "down"
        assert remote_view.clusters[0].replicas[0].state == "unknown"
        for needs_attestation in (net.attestation, net.network.impostor):
            with pytest.raises(NotOnThisNetwork):
                needs_attestation("operator-01")


def test_an_operator_without_its_key_share_does_not_count(monkeypatch):
    with grail.local(1, 1, proofs=False, attested=True) as net:
        assert net.operators().available == 1
        monkeypatch.setattr("grail_enclave.group.epochs.Epochs.has_begun", lambda *_: False)
        view = net.operators()
    assert (view.available, view.clusters[0].status) == (0, "no key share")
