"""A host brings what a request rests on to its enclave, and keeps the bundles that came with it."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from typing import Any

from generators.spellbook import bundle
from scenarios.enclave_world import ALICE, RATE, World, rule, zkbtc_app

from grail.apps.token.transactions import draft_transfer
from grail.draft.draft import Purse
from grail.protocol.requests import apps, frames
from grail.protocol.requests.evidence import HistoryPart
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.requests.full_history import fitted


async def asked(client: Any, frame: Frame) -> Reply:
    answer = await client.post(f"/v1/{frame.kind}", content=frame.raw)
    assert answer.status_code == 200, answer.content
    return Reply.parse(answer.content)


def test_a_history_is_shown_and_its_bundles_stay(host_of: Any) -> None:
    world = World.begun()
    mint, units = world.served()
    world.confirm(mint)
    held = world.coin(mint, 1, {world.zkbtc.token: units})
    purse = Purse([held, world.give(ALICE, 90_000)], ALICE.script, RATE)
    moved = draft_transfer(world.context, purse, world.zkbtc.token, units, to=ALICE.script)
    tx = moved.signed_by(ALICE)
    world.confirm(tx)
    held = world.coin(tx, 0, {world.zkbtc.token: units})
    built = world.peg_out(world.coin(mint, 0), held, units - 100_000)
    request, shown = fitted(world.request(built, ALICE), world.known, 1)
    known = zkbtc_app().bundle
    junk = bundle({0: [True, ["n", "u64"]]}, {0: {"changes": ["t"], "facts": [[6]]}})

    def ahead(part: HistoryPart) -> Frame:
        bundles = (*part.bundles, junk.serialize())
        return Frame(frames.ANCESTORS, replace(part, bundles=bundles).fields())

    async def main() -> None:
        async with host_of(world) as running, running.client() as client:

            async def kept(vk: bytes) -> bytes | None:
                return apps.read_answer(
                    (await client.post("/v1/app", content=apps.ask(vk, "bundle"))).content
                )

            vote = frames.vote_frame(request.serialize())
            assert rule(await asked(client, vote)) == "HistoryMissing"
            assert await kept(known.vk) is None
            for part in shown:
                assert (await asked(client, ahead(part))).unwrap() == 1
            assert await kept(known.vk) == known.serialize()
            assert await kept(junk.vk) is None
            assert known.vk in running.auditor._bundles
            assert len(running.auditor._bundles) == 1
            assert (await asked(client, vote)).refusal is None

    asyncio.run(main())
