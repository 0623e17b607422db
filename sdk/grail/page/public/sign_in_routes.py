"""The routes that connect a visitor's wallet. The gate serves them, since they change a cookie."""

from __future__ import annotations

import secrets
from dataclasses import dataclass, field

import anyio
from msgspec import UNSET, Struct, UnsetType

from grail.bitcoin.network import Chain
from grail.page.api.values import Input
from grail.page.public.play_wallets import derive_play_account
from grail.page.public.session import WALLET_NAME
from grail.page.public.sign_in import Challenges
from grail.page.public.visitors import Visitors
from grail.wallet.account import Account, WatchOnlyAccount
from grail.web.api import Endpoint


class WalletKey(Input):
    """A public descriptor, or a public key."""

    descriptor: str


class IssuedChallenge(Struct):
    """What a wallet signs to connect: either the `message` (BIP 322), or the `psbt`."""

    challenge: str
    message: str
    psbt: str


class SignedChallenge(WalletKey):
    """A challenge with its BIP 322 `signature`, or with its signed `psbt`."""

    challenge: str
    signature: str = ""
    psbt: str = ""


class PlaySecret(Input):
    """A play wallet's random secret: 64 hexadecimal digits. Without one, the server makes one."""

    secret: str | None = None

    def __repr__(self) -> str:
        return "PlaySecret(<secret>)"


class ConnectedWallet(Struct):
    """The wallet's name in other routes, and its address. `secret` is a new play wallet's."""

    name: str
    address: str
    secret: str | UnsetType = UNSET

    def __repr__(self) -> str:
        return f"ConnectedWallet({self.address})"


class NoFields(Input):
    """An empty object."""


@dataclass
class SignInCall:
    """A request's cookie, and its IP address if that has limits. A route may set `new_cookie`."""

    cookie: str = field(repr=False)
    ip: str | None
    new_cookie: str | None = field(default=None, repr=False)


class SignInRoutes:
    """Connects and disconnects the visitors of a server at `origin`."""

    def __init__(self, origin: str, chain: Chain, visitors: Visitors) -> None:
        self._challenges = Challenges(origin)
        self._chain = chain
        self._visitors = visitors

    def list_endpoints(self, *, own_wallets: bool, play_wallets: bool) -> list[Endpoint]:
        """Return the routes for the kinds of wallets that the server offers."""
        endpoints = [Endpoint("POST", "play", self.connect_play_wallet)] if play_wallets else []
        if own_wallets:
            endpoints.append(Endpoint("POST", "challenge", self.issue_challenge))
            endpoints.append(Endpoint("POST", "connect", self.connect_wallet))
        return [*endpoints, Endpoint("POST", "disconnect", self.disconnect_wallet)]

    async def issue_challenge(self, _call: SignInCall, body: WalletKey) -> IssuedChallenge:
        """Get what your own wallet signs for `connect`."""
        account = await self._make_account(body)
        challenge = self._challenges.issue()
        message = self._challenges.make_message(challenge, account)
        return IssuedChallenge(challenge, message.text, message.encode_psbt())

    async def connect_wallet(self, call: SignInCall, body: SignedChallenge) -> ConnectedWallet:
        """Connect your own wallet. Send the response's cookie with later requests."""
        account = await self._make_account(body)
        self._challenges.verify(body.challenge, account, signature=body.signature, psbt=body.psbt)
        return self._sign_in(call, account)

    async def connect_play_wallet(self, call: SignInCall, body: PlaySecret) -> ConnectedWallet:
        """Connect a wallet that the server signs for. Send the cookie with later requests."""
        secret = secrets.token_hex(32) if body.secret is None else body.secret
        wallet = self._sign_in(call, await anyio.to_thread.run_sync(derive_play_account, secret))
        if body.secret is None:
            wallet.secret = secret
        return wallet

    async def disconnect_wallet(self, call: SignInCall, _body: NoFields) -> NoFields:
        """Make the request's cookie worthless. The wallet keeps its coins."""
        self._visitors.disconnect(call.cookie)
        call.new_cookie = ""
        return NoFields()

    def _sign_in(self, call: SignInCall, account: Account) -> ConnectedWallet:
        call.new_cookie = self._visitors.connect(account, call.ip)
        self._visitors.disconnect(call.cookie)
        return ConnectedWallet(WALLET_NAME, account.address)

    async def _make_account(self, body: WalletKey) -> WatchOnlyAccount:
        return await anyio.to_thread.run_sync(
            WatchOnlyAccount.from_descriptor, WALLET_NAME, body.descriptor, self._chain
        )
