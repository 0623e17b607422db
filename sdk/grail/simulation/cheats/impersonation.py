"""`sim.wallet(address)`: acts as the owner of an address, without the key."""

from __future__ import annotations

from grail.bitcoin import addresses
from grail.errors import InvalidInput
from grail.protocol.charms.app import script_fe
from grail.simulation.engine.world import ADDRESS_PREFIX, World
from grail.user_input import pasted_text
from grail.wallet.account import NAME
from grail.wallet.named_values import OwnerName
from grail.wallet.payee import parse_address

_CHAINS = {"bc": "mainnet", "tb": "a signet or testnet", "bcrt": "regtest"}


def resolve_wallet_name(world: World, text: str) -> str:
    """Return the name of the wallet that an address or an alias stands for; else the text itself.

    The owner of a new address becomes one of the world's wallets. Raises `InvalidInput`.
    """
    if not isinstance(text, str) or text in world.wallets:
        return text
    if text.removeprefix(ADDRESS_PREFIX) in world.wallets:
        return text.removeprefix(ADDRESS_PREFIX)
    directory = world.directory
    script = find_owner_script(world, text)
    if script is None:
        return text
    owner = script_fe(script)
    directory.check_is_not_an_app(owner)
    name = directory.owners[owner]
    directory.scripts[name] = script
    world.wallets[name] = owner
    return name


def find_owner_script(world: World, text: str) -> bytes | None:
    """Return the script of an address, or of a forked owner's name. Raises `InvalidInput`."""
    script = world.directory.scripts.get(text)
    if script is None and not NAME.fullmatch(text):
        script = world.directory.learn_address(text)
        if script is None:
            _reject_unusable_owner(world, text)
    return script


def _reject_unusable_owner(world: World, text: str) -> None:
    """Raise for a text that is meant as an owner. Other texts get the error of a wallet's name."""
    if isinstance(text, OwnerName):
        world.directory.check_is_not_an_app(text.number)
        raise InvalidInput(
            f"the address of the owner {text} is unknown: an app stores only its hash",
            hint="pass the address itself",
        )
    own_hrp = world.directory.hrp
    address = pasted_text.read_pasted_address(text)
    for hrp, chain in _CHAINS.items():
        try:
            script = addresses.from_address(address, hrp)
        except InvalidInput:
            continue
        raise InvalidInput(
            f"got an address of {chain}, expected one for {_CHAINS[own_hrp]} ({own_hrp}1...)",
            hint=f"use the same owner's address here: {addresses.to_address(script, own_hrp)}",
        )
    if address.lower().startswith(tuple(f"{hrp}1" for hrp in _CHAINS)):
        parse_address(address, own_hrp)  # raises the error for a mistyped address
