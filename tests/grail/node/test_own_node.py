"""Examining a node that others set up: each lack is named, and no password is shown."""

from __future__ import annotations

import json
from base64 import b64encode

import anyio
import httpx
import pytest
from hypothesis import given
from hypothesis import strategies as st

from grail.bitcoin.network import REGTEST, SIGNET
from grail.errors import GrailError, InvalidInput, NodeUnfit, Unavailable
from grail.node.node import WARMING_UP, Node
from grail.node.own_node import (
    NodeChain,
    check_cluster_support,
    check_node_requirements,
    find_pinned_header,
    move_login_to_file,
)
from grail.types import OutPoint, Txid

URL, SECRET = "http://node.test:1", "s3cr3t"
FIT = {
    "getblockchaininfo": {
        "chain": "signet",
        "signet_challenge": "51",
        "blocks": 5_000,
        "headers": 5_001,
        "initialblockdownload": False,
        "pruned": False,
    },
    "getnetworkinfo": {"version": 300_000, "localrelay": True},
    "getindexinfo": {"txindex": {"synced": True, "best_block_height": 5_000}},
    "getmempoolinfo": {"limitclustercount": 64, "limitclustersize": 101_000},
    "testmempoolaccept": [{"txid": "00" * 32, "allowed": False, "reject-reason": "missing-inputs"}],
}
OURS = NodeChain(SIGNET, b"\x51")


def answering(results, forbidden=()):
    def handler(request: httpx.Request) -> httpx.Response:
        def answer(call):
            result = results.get(call["method"])
            return {
                "id": call["id"],
                "result": result(*call["params"]) if callable(result) else result,
            }

        asked = json.loads(request.content)
        if isinstance(asked, list):
            return httpx.Response(200, json=[*map(answer, asked)])
        return httpx.Response(403 if asked["method"] in forbidden else 200, json=answer(asked))

    return handler


def node(handler, url=f"http://me:{SECRET}@node.test:1", cookie="") -> Node:
    return Node(url, cookie, transport=httpx.MockTransport(handler))


def refusal(kind, client, *expected, **options) -> str:
    with pytest.raises(kind) as caught:
        anyio.run(lambda: check_node_requirements(client, *expected, **options))
    said = f"{caught.value} {caught.value.hint}"
    assert SECRET not in said
    return said


def test_a_fit_node_tells_its_chain_and_challenge() -> None:
    assert anyio.run(check_node_requirements, node(answering(FIT))) == OURS
    assert anyio.run(check_node_requirements, node(answering(FIT)), OURS) == OURS


def test_a_regtest_node_with_an_old_tip_is_fit() -> None:
    idle = FIT["getblockchaininfo"] | {"chain": "regtest", "initialblockdownload": True}
    assert (
        anyio.run(check_node_requirements, node(answering(FIT | {"getblockchaininfo": idle}))).chain
        == REGTEST
    )


@pytest.mark.parametrize(
    ("method", "changed", "remedy"),
    [
        ("getblockchaininfo", {"chain": "main"}, "-signet"),
        ("getblockchaininfo", {"chain": "testnet4"}, "-signet"),
        ("getblockchaininfo", {"chain": "regtest"}, "-signetchallenge=51"),
        ("getblockchaininfo", {"signet_challenge": "52"}, "-signetchallenge=51"),
        ("getblockchaininfo", {"pruned": True}, "-prune=0"),
        ("getblockchaininfo", {"headers": 9_000}, "5,000 of 9,000"),
        ("getblockchaininfo", {"initialblockdownload": True}, "-addnode"),
        ("getnetworkinfo", {"version": 290_100}, "Core 30"),
        ("getnetworkinfo", {"localrelay": False}, "-blocksonly"),
        ("getindexinfo", {"txindex": {"synced": False, "best_block_height": 7}}, "7 of 5,000"),
        ("getmempoolinfo", {"limitclustercount": 24}, "-limitclustercount"),
        ("getmempoolinfo", {"limitclustersize": 50_000}, "-limitclustersize"),
    ],
    ids=str,
)
def test_each_lack_is_named(method, changed, remedy) -> None:
    client = node(answering(FIT | {method: FIT[method] | changed}))
    assert remedy in refusal(NodeUnfit, client, OURS)


@pytest.mark.parametrize(
    ("mempool", "highest", "remedy"),
    [({}, 24, "Core 31"), ({"limitclustercount": 40}, 39, "-limitclustercount")],
    ids=["Core 30", "small clusters"],
)
def test_a_node_is_rejected_only_for_chains_that_it_cannot_relay(mempool, highest, remedy) -> None:
    client = node(answering(FIT | {"getmempoolinfo": mempool}))
    assert anyio.run(check_node_requirements, client) == OURS
    anyio.run(check_cluster_support, client, highest)
    with pytest.raises(NodeUnfit) as caught:
        anyio.run(check_cluster_support, client, highest + 1)
    assert remedy in caught.value.hint


def test_all_forbidden_calls_are_named_and_a_wallet_needs_fewer() -> None:
    said = refusal(NodeUnfit, node(answering(FIT, {"getblock", "x"})), calls=("x",))
    assert "getblock,x to -rpcwhitelist" in said
    client = node(answering(FIT, {"gettxspendingprevout"}))
    refusal(NodeUnfit, client)
    assert anyio.run(lambda: check_node_requirements(client, operator=False)) == OURS


def test_the_call_for_fee_estimates_is_asked_for_with_the_others_but_not_required() -> None:
    said = refusal(NodeUnfit, node(answering(FIT, {"getblock", "estimatesmartfee"})))
    assert "getblock,estimatesmartfee" in said
    assert anyio.run(check_node_requirements, node(answering(FIT, {"estimatesmartfee"}))) == OURS


def test_a_wrong_port_a_wrong_login_and_a_starting_node_name_their_cause() -> None:
    def closed(request: httpx.Request) -> httpx.Response:
        raise httpx.ConnectError("refused", request=request)

    starting = {"id": 1, "error": {"code": WARMING_UP, "message": "Loading"}}
    assert "-rpcport" in refusal(Unavailable, node(closed))
    assert "-rpcport" in refusal(NodeUnfit, node(lambda _: httpx.Response(404, text="<html>")))
    assert "rpcauth" in refusal(Unavailable, node(lambda _: httpx.Response(401)))
    assert "starting" in refusal(NodeUnfit, node(lambda _: httpx.Response(500, json=starting)))


def test_a_wrong_cookie_is_named_without_its_content(tmp_path) -> None:
    (conf := tmp_path / "bitcoin.conf").write_text(f"rpcuser=me\nrpcauth=me:{SECRET}\n")
    for cookie, cause in [
        (tmp_path / "none", str(tmp_path / "none")),
        (f"me:{SECRET}", "into a file"),
        (conf, "one line"),
    ]:
        assert cause in refusal(Unavailable, node(answering(FIT), URL, cookie))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_login_file_is_read_as_editors_save_it(tmp_path, encoding) -> None:
    def handler(request: httpx.Request) -> httpx.Response:
        assert request.headers["Authorization"] == f"Basic {b64encode('me:ö:1'.encode()).decode()}"
        return answering(FIT)(request)

    (tmp_path / "login").write_bytes("me:ö:1\r\n".encode(encoding))
    assert anyio.run(check_node_requirements, node(handler, URL, tmp_path / "login")) == OURS


def test_a_login_file_in_a_code_page_is_rejected_without_showing_the_password(tmp_path) -> None:
    (login := tmp_path / "login").write_bytes(f"me:{SECRET}ö".encode("cp1252"))
    message = refusal(Unavailable, node(answering(FIT), URL, login))
    assert "UTF-8" in message
    assert SECRET not in message


@given(st.sampled_from(["http://", "", "//", "http:/"]), *[st.text("/?#@:[]% 1a", max_size=3)] * 2)
def test_no_password_in_a_url_is_shown(scheme, before, after) -> None:
    try:
        said = repr(Node(f"{scheme}me:{before}{SECRET}{after}@node.test:1", ""))
    except GrailError as exc:
        said = f"{exc} {exc.hint}"
    assert SECRET not in said


def test_a_login_moves_from_the_url_into_a_private_file(tmp_path) -> None:
    url, file = move_login_to_file("http://me:p%40ss@node.test:1", None, tmp_path / "login")
    assert (url, file.read_text(), file.stat().st_mode & 0o077) == (URL, "me:p@ss", 0)
    with pytest.raises(InvalidInput):
        move_login_to_file(URL, None, tmp_path / "other")


@pytest.mark.parametrize(
    ("chain", "coin", "pinned"),
    [
        (REGTEST, 4_500, 4_499),
        (REGTEST, None, 5_000),
        (SIGNET, 4_032, 2_016),
        (SIGNET, 4_033, 4_032),
        (SIGNET, None, 4_032),
        (SIGNET, 1, 0),
    ],
)
def test_the_pinned_header_is_below_the_coin(chain, coin, pinned) -> None:
    zero = "00" * 32
    info = {"hash": zero, "height": coin, "confirmations": 1, "time": 0, "mediantime": 0}
    results = {
        "getblockcount": 5_000,
        "getrawtransaction": {"hex": ""} | ({} if coin is None else {"blockhash": zero}),
        "getblockhash": lambda height: f"{height:064x}",
        "getblockheader": lambda block, verbose: (
            info | {"chainwork": "00"} if verbose else "00" * 48 + block
        ),
    }
    found = anyio.run(
        find_pinned_header, node(answering(results)), chain, OutPoint(Txid(bytes(32)), 0)
    )
    assert found.height == int.from_bytes(found.header.serialize()[48:], "big") == pinned
