"""Sends the deploy of an app with own tokens: its origin coin, each minter, and then the app.

`apps/own_tokens.py` explains this order. Only the last transaction pays more than a fee.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import partial

from grail import codec
from grail.calls.user_warnings import warn
from grail.client.arguments.app_arguments import Arguments
from grail.client.async_app import ActionOperation, AsyncDeployedApp
from grail.client.chain.apps import local_trust, own_tokens
from grail.contract import shipped_cache
from grail.contract.app_class.call import DEPLOY
from grail.contract.compiled.description import Description
from grail.contract.datatypes.own_tokens.fields import make_token_names
from grail.errors import InvalidInput
from grail.payments.multipart.progress import list_progress
from grail.payments.multipart.records import MultipartRecord
from grail.payments.multipart.sending import PartSender, open_parts
from grail.payments.operation import make_intent, require_idempotency_keys
from grail.payments.prepared_store import NewContract
from grail.payments.receipt import Receipt
from grail.payments.recovery import has_paid
from grail.payments.send import Payer, send
from grail.payments.session import Session
from grail.protocol.charms.app import Contract, identity_of, script_fe
from grail.types import OutPoint
from grail.wire import Serializable

KIND = "deploy"

NewApp = tuple[AsyncDeployedApp, Receipt]


@dataclass(frozen=True)
class DeployTerms(Serializable):
    """What Retry needs to finish a deploy without the app's class.

    `token_fields` names the own tokens. `inputs` has the arguments as decimal numbers, or is None
    if only a repeat of the call can supply them.
    """

    vk: bytes
    minter_vk: bytes
    token_fields: tuple[str, ...]
    name: str | None
    once: str | None
    fee_rate: int | None
    fee_limit: int | None
    inputs: tuple[tuple[str, str], ...] | None = None
    decimals: int = 0

    @classmethod
    def from_record(cls, record: MultipartRecord) -> DeployTerms:
        """Read the terms of a stored deploy."""
        return cls.from_fields(codec.decode(record.arguments, max_bytes=len(record.arguments)))

    def with_public_arguments(self, app: Description, arguments: Arguments) -> DeployTerms:
        """Add the arguments, unless one is private: no secret is written to disk."""
        if app.method(DEPLOY).private or arguments.note_apps or arguments.foreign:
            return self
        inputs = tuple((name, str(number)) for name, number in arguments.private.items())
        return replace(self, inputs=inputs, decimals=arguments.decimals)


@dataclass(frozen=True)
class OwnTokenDeploy:
    """One run of such a deploy. `step_key` begins the keys of the first steps, if they need any."""

    wallet: Payer
    handle: AsyncDeployedApp
    minter: Description
    arguments: Arguments
    terms: DeployTerms
    step_key: str | None = None

    @classmethod
    def from_record(cls, wallet: Payer, record: MultipartRecord) -> OwnTokenDeploy:
        """Read an interrupted deploy. Raises `InvalidInput` if its arguments were not stored."""
        terms = DeployTerms.from_record(record)
        session = wallet.session
        app, minter = (_load_description(session, vk) for vk in (terms.vk, terms.minter_vk))
        if terms.inputs is None or app is None or minter is None:
            raise InvalidInput(
                f"the {record.what} is not finished, and a retry is missing its private arguments, "
                "its ceremony's keys or its app's files",
                hint="make the same call again: it sends only the rest. To drop the rest, run "
                "wallet.give_up(), or `grail give-up`",
            )
        inputs = {name: int(number) for name, number in terms.inputs}
        arguments = Arguments((), inputs, types=app.method(DEPLOY).types, decimals=terms.decimals)
        handle = AsyncDeployedApp(session, app, Contract(bytes(32), terms.vk))
        return cls(wallet, handle, minter, arguments, terms)

    async def send(
        self, retried: MultipartRecord | None = None
    ) -> tuple[dict[str, NewApp], Receipt]:
        """Send what earlier calls have not. Returns the minters by field, and the app's receipt.

        The repeat of a finished deploy with a key returns no minters.
        """
        wallet, terms = self.wallet, self.terms
        first_draft = await self._plan_app(self.arguments)
        intent = make_intent(first_draft.stable_name, first_draft.identity, terms.once)
        async with open_parts(wallet, intent, retried=retried) as parts:
            if parts.record is None:
                has_ended = has_paid(wallet.session, wallet.account.script, terms.once)
            else:
                has_ended = parts.progress.has_ended
            if has_ended:
                return {}, await self._send_app(parts, first_draft, {})
            if parts.record is None:
                drop_replaced_deploys(wallet, self.handle.description, terms.name, terms.once)
            with require_idempotency_keys(required=False):  # these steps pay only fees
                origin = await self._create_origin(parts)
                minters = {
                    field: await self._deploy_minter(parts, origin, field)
                    for field in terms.token_fields
                }
            await wallet.session.refresh()
            ids = {field: minter.contract.token.fe for field, (minter, _) in minters.items()}
            operation = await self._plan_app(own_tokens.with_token_ids(self.arguments, ids))
            build = own_tokens.pin_first_input(origin, operation.build)
            # A repeat knows no token ids yet, so they are not part of the call's identity.
            operation = replace(operation, build=build, identity=first_draft.identity)
            return minters, await self._send_app(parts, operation, minters)

    def list_new_contracts(self, minters: dict[str, NewApp]) -> tuple[NewContract, ...]:
        """Return the app and its minters, with their names."""
        terms = self.terms
        names = make_token_names(terms.name, [*minters])
        minter_contracts = (
            NewContract(minter.contract.vk, names[field], receipt.txid)
            for field, (minter, receipt) in minters.items()
        )
        return NewContract(terms.vk, terms.name), *minter_contracts

    @property
    def _last_index(self) -> int:
        return len(self.terms.token_fields) + 1

    async def _plan_app(self, arguments: Arguments) -> ActionOperation:
        fee_limit = self.terms.fee_limit
        return await self.handle.call(
            self.wallet, DEPLOY, arguments, fee_limit=fee_limit, slippage=0
        )

    async def _send_app(
        self, parts: PartSender, operation: ActionOperation, minters: dict[str, NewApp]
    ) -> Receipt:
        operation = replace(operation, creates=self.list_new_contracts(minters))
        terms = self.terms
        send_app = partial(self.handle.send, self.wallet, once=terms.once, fee_rate=terms.fee_rate)
        return await parts.send(self._last_index, operation, send_app)

    async def _create_origin(self, parts: PartSender) -> OutPoint:
        """Return the coin from which the app gets its id. Start again if the first one is lost."""
        arguments = codec.encode(self.terms.fields())
        if parts.record is not None and self._is_origin_lost(parts):
            parts.discard()
        if parts.record is None:
            what = _format_call_name(self.handle.description)
            parts.begin(KIND, what, arguments, self._last_index + 1)
        else:
            parts.update(arguments=arguments)
        terms = self.terms
        operation = own_tokens.plan_origin_coin(
            self.wallet, self.handle.description, terms.fee_limit
        )
        key = self.step_key and f"{self.step_key} origin"
        send_origin = partial(send, self.wallet, once=key, fee_rate=terms.fee_rate)
        return OutPoint((await parts.send(0, operation, send_origin)).txid, 0)

    def _is_origin_lost(self, parts: PartSender) -> bool:
        """Whether the origin coin is spent, or may not be the one that the minters have."""
        progress = parts.progress
        if self._last_index in progress.paid_parts:
            return False
        attempts = progress.record.attempts
        origin = progress.paid_parts.get(0)
        if origin is not None and self.wallet.session.ledger.spender(OutPoint(origin.txid, 0)):
            return True
        origin_txids = [attempt.txid for attempt in attempts if attempt.index == 0]
        has_minters = len(origin_txids) < len(attempts)
        return has_minters and (origin is None or origin_txids != [origin.txid])

    async def _deploy_minter(self, parts: PartSender, origin: OutPoint, field: str) -> NewApp:
        """Deploy the minter of an own token, for the app whose deploy will begin with `origin`."""
        from grail.contract.minter import OwnTokenMinter

        wallet, terms = self.wallet, self.terms
        session = wallet.session
        local_trust.record_deploy(session, self.minter, OwnTokenMinter)
        owner = session.context().guard(Contract(identity_of(origin), terms.vk)).script_pubkey
        session.ledger.add_owner_script(owner)
        app = AsyncDeployedApp(session, self.minter, Contract(bytes(32), terms.minter_vk))
        arguments = Arguments((), {"owner": script_fe(owner)})
        operation = await app.call(wallet, DEPLOY, arguments, fee_limit=terms.fee_limit, slippage=0)
        build = own_tokens.exclude_coin(origin, operation.build)
        operation = replace(operation, build=build, identity=[*operation.identity, field])
        key = self.step_key and f"{self.step_key} minter {field}"
        send_minter = partial(app.send, wallet, once=key, fee_rate=terms.fee_rate)
        receipt = await parts.send(terms.token_fields.index(field) + 1, operation, send_minter)
        tx = await session.known(receipt.txid)
        app.contract = Contract(identity_of(tx.inputs[0].outpoint), terms.minter_vk)
        return app, receipt


def drop_replaced_deploys(
    wallet: Payer, app: Description, name: str | None, once: str | None
) -> None:
    """Forget the unfinished deploys that a new one corrects, or a later Retry would pay them too.

    They have its name or its key, or else its class and nothing that tells them apart. One whose
    last transaction may still confirm stays pending, like any other call.
    """
    if wallet.is_dry_run:
        return
    session = wallet.session
    outbox = session.outbox
    locked = outbox.locks.locked()
    for call in list_progress(session, wallet.account.script):
        record = call.record
        if record.kind != KIND or record.lock in locked or not call.open:
            continue
        terms = DeployTerms.from_record(record)
        matches = [a == b for a, b in ((name, terms.name), (once, terms.once)) if a and b]
        is_replaced = any(matches) if matches else record.what == _format_call_name(app)
        last_txids = {each.txid for each in record.attempts if each.index == record.total - 1}
        may_pay = any(each.txid in last_txids and not each.dead for each in call.unpaid_attempts)
        if is_replaced and not may_pay:
            if call.is_resumable:
                message = f"this deploy replaces an unfinished {record.what}, which paid only fees"
                warn(UserWarning(message))
            for part in call.paid_parts.values():
                outbox.acknowledge(part.status.txid)
            outbox.multipart.drop(record)


def _format_call_name(app: Description) -> str:
    return f"deploy of {app.name}"


def _load_description(session: Session, vk: bytes) -> Description | None:
    raw = session.known_apps.get_description(vk)
    bundle = session.known_apps.get_bundle(vk)
    if raw is None or bundle is None:
        return None
    session.ledger.learn(bundle)
    return shipped_cache.parse_description(raw, bundle.serialize())
