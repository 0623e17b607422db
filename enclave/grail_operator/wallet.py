"""The operator's wallet, which pays for the deploy and for roster changes."""

from __future__ import annotations

import contextlib
from typing import Final, NamedTuple

from grail.bitcoin.network import Chain
from grail.bitcoin.script import dust_limit
from grail.bitcoin.tx import Tx, TxIn
from grail.connection.invites import CHARTER_FILE, CONFIGURATION_FILE
from grail.errors import InsufficientFunds, InvalidInput
from grail.node.node import Node
from grail.node.own_node import CHAINS, check_node_requirements
from grail.protocol.charms import spell
from grail.storage.network_file import FILE as FILE_NAME
from grail.storage.private_files import ensure_private_folder
from grail.storage.store import WALLETS, DiskStore
from grail.types import OutPoint, Sats, Txid, TxOut
from grail.user_input import pasted_text, quantities
from grail.wallet import fee_rates
from grail.wallet.account import Account
from grail.wallet.coins import Coin
from grail.wallet.payee import parse_address
from grail_devnet.bootstrap.faucet import GRAIL_COIN, Faucet
from grail_operator.folder import OperatorFolder

ACCOUNT_FILE: Final = f"{WALLETS}/operator.json"

NETWORK_FILES: Final = tuple(
    f"wallet/{name}" for name in (FILE_NAME, CONFIGURATION_FILE, CHARTER_FILE)
)
"""The files in an operator's folder that tie the wallet to one network."""

MAX_INPUTS: Final = 500
"""Number of coins in one withdrawal, the largest first."""


class SweepResult(NamedTuple):
    """A withdrawal. `sats` arrive at the address."""

    txid: Txid
    sats: int
    fee: int


def open_wallet_store(folder: OperatorFolder) -> DiskStore:
    """Return the wallet's files."""
    return DiskStore.open(ensure_private_folder(folder / "wallet"))


def load_or_create_account(folder: OperatorFolder, chain: Chain) -> Account:
    """Return the wallet's account, which is made at the first call."""
    store = open_wallet_store(folder)
    return Account.find(store, ACCOUNT_FILE, chain) or Account.create_in(store, ACCOUNT_FILE, chain)


def find_address(folder: OperatorFolder) -> str:
    """Return the wallet's address, or "" if the operator has never had a node."""
    for chain in CHAINS.values():
        with contextlib.suppress(InvalidInput):  # it was made for the other chain
            if account := Account.find(open_wallet_store(folder), ACCOUNT_FILE, chain):
                return account.address
    return ""


def format_funding_hint(account: Account) -> str:
    """Return how to give the wallet a coin."""
    return f"send {GRAIL_COIN:,} sats to {account.address}, and wait for a block"


async def _fetch_plain_coins(node: Node, account: Account) -> list[Coin]:
    """Return the confirmed coins that are unspent and have no charms, the largest first."""
    coins = []
    for coin in (await Faucet(node, account).scan_mature_coins())[:MAX_INPUTS]:
        if await node.gettxout(coin.outpoint) is not None:
            tx_spell = spell.readable(Tx.parse(await node.getrawtransaction(coin.outpoint.txid)))
            outs = () if tx_spell is None else tx_spell.outs
            if coin.outpoint.vout >= len(outs) or not outs[coin.outpoint.vout]:
                coins.append(coin)
    return coins


async def build_shortage_hint(node: Node, account: Account, home_option: str = "") -> str:
    """Return what to do if a roster change finds too few sats. The node may know of more."""
    sats = sum(coin.sats for coin in await _fetch_plain_coins(node, account))
    if sats < GRAIL_COIN // 2:
        return format_funding_hint(account)
    return (
        f"the wallet has {sats:,} sats, but operators cannot check coins from before the founding. "
        "Send them to the wallet's own address, and wait for a block: "
        f"grail operator withdraw {account.address}{home_option}"
    )


async def select_deploy_coin(node: Node, account: Account) -> OutPoint:
    """Return the wallet's largest coin, which the deploy will spend. Raises `InsufficientFunds`."""
    for coin in await _fetch_plain_coins(node, account):
        if coin.sats >= GRAIL_COIN // 2:
            return coin.outpoint
    raise InsufficientFunds(
        f"the operator's wallet has no confirmed coin of {GRAIL_COIN // 2:,} sats for the deploy",
        hint=format_funding_hint(account),
    )


async def withdraw_all(
    folder: OperatorFolder, to: str, *, abandon: bool = False, fee_rate: int | None = None
) -> SweepResult:
    """Pay the wallet's sats to an address. `abandon` also spends the coin that the charter names.

    Raises `InvalidInput`, `InsufficientFunds`, `NodeUnfit` or `Unavailable`.
    """
    charter = folder.read_charter()
    reserved_coin = None if charter is None or abandon else charter.policy.network.grail_outpoint
    async with folder.make_node_client() as node:
        chain = (await check_node_requirements(node, calls=("scantxoutset",))).chain
        return await sweep_plain_coins(
            node, load_or_create_account(folder, chain), to, reserved_coin, fee_rate
        )


async def sweep_plain_coins(
    node: Node, account: Account, to: str, exclude: OutPoint | None, fee_rate: int | None = None
) -> SweepResult:
    """Pay all plain coins but `exclude` to `to`. Raises `InvalidInput`, `InsufficientFunds`."""
    if quantities.parse_bip21_amount(to) is not None:
        raise InvalidInput(
            "a link with an amount is not supported",
            hint="pass only the address: it receives all sats",
        )
    script = parse_address(pasted_text.read_pasted_address(to), account.chain.hrp)
    plain_coins = await _fetch_plain_coins(node, account)
    coins = [coin for coin in plain_coins if coin.outpoint != exclude]
    if plain_coins and not coins:
        raise InvalidInput(
            "the wallet has only the charter's coin, which the deploy must spend",
            hint="publish first. If this network will never be founded, add --abandon",
        )
    inputs = tuple(TxIn(coin.outpoint) for coin in coins)
    prevouts = [coin.output for coin in coins]
    total = sum(coin.sats for coin in coins)

    def build_signed_tx(sats: int) -> Tx:
        return account.sign_all(Tx(2, inputs, (TxOut(Sats(sats), script),)), prevouts)

    rate = await fee_rates.resolve_fee_rate(node, fee_rate)
    fee = rate * build_signed_tx(total).vsize if coins else 0
    if total - fee < dust_limit(script):
        raise InsufficientFunds(
            f"the operator's wallet has {total:,} confirmed sats, too few for a payment",
            hint="if it has unconfirmed transactions, wait for a block",
        )
    return SweepResult(
        await node.sendrawtransaction(build_signed_tx(total - fee).serialize()), total - fee, fee
    )
