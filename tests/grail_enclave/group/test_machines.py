"""Where enclaves run is what their modules say, whatever a roster calls their owners."""

from __future__ import annotations

import pytest
from scenarios.link_world import AUTHORITY
from scenarios.peers_world import PCRS, Station, Towns

from grail.errors import Refused
from grail.protocol.attestation import pcr
from grail.protocol.roster.state import Seat
from grail_devnet.aws.nsm_module import EmulatedModule
from grail_enclave.system.nsm import Module


def machine(towns: Towns) -> EmulatedModule:
    """A machine, and its first module."""
    text = towns.configuration.to_json().encode()
    measured = {**PCRS, pcr.CONFIGURATION: pcr.measured(text)}
    return EmulatedModule.generate(AUTHORITY, measured, clock=towns.date)


def station_on(towns: Towns, one: EmulatedModule, number: int) -> Station:
    """One more enclave there: its module has a name of its own, below the machine's."""
    name = f"{one.module_id.partition('-enc')[0]}-enc{number:016x}"
    module = EmulatedModule(one.instance, name, one.pcrs, one.locked, towns.date)
    return towns.add(own=Module(module.answer))


def test_R2_no_first_roster_has_two_seats_on_one_machine() -> None:
    """Under names of many owners, accounts and zones: twelve parts of a signature are one there."""
    towns = Towns.of(4, 3)
    towns.stations = towns.stations[:2]
    one = machine(towns)
    for number in range(2):
        station_on(towns, one, number)
    towns.link_all()
    with pytest.raises(Refused, match="seats on one machine") as caught:
        towns.agree()
    assert caught.value.got == f"2 on {one.module_id.partition('-enc')[0]}"


def test_R2_nobody_joins_on_a_members_machine() -> None:
    towns = Towns.of(3, 3)
    one = machine(towns)
    towns.stations[2:] = []
    station_on(towns, one, 0)
    first = towns.start()
    assert len({sight.machine for sight in towns.shown(0).sights}) == 3
    newcomers = station_on(towns, one, 1), towns.add()
    peers = towns.stations[0].enclave._peers
    peers.expect(each.key.public for each in newcomers)
    for place, newcomer in enumerate(newcomers, 3):
        for station in towns.stations[:3]:
            newcomer.enclave._peers.expect([station.key.public])
        towns.dial(place, 0)
        seats = [seat for seat in first.seats if seat.key != towns.stations[1].key.public]
        after = towns.following(first, [*seats, Seat(newcomer.key.public, "new", "new", "new")])
        towns.say(after, [0])
        if place == 3:
            with pytest.raises(Refused, match="seats on one machine"):
                peers.check_next(after.roster)
        else:
            peers.check_next(after.roster)
