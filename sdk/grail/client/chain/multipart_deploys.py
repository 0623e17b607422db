"""Sends the deploy of an app that needs other new apps: minters of own tokens, or adapters.

The order is: the origin coin and each minter, as `apps/own_tokens.py` explains; each adapter; and
then the app. Only the last transaction pays more than a fee.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import partial
from types import MappingProxyType

from grail import codec
from grail.calls.user_warnings import warn
from grail.client.adapters.arguments import insert_adapters
from grail.client.arguments.app_arguments import Arguments
from grail.client.async_app import ActionOperation, AsyncDeployedApp
from grail.client.chain.apps import known_adapters, local_trust, own_tokens
from grail.client.chain.apps.uploading import NewApp, upload_new_apps
from grail.contract import shipped_cache
from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.swaps import EXCHANGE_FIELD
from grail.contract.circuits.keys.key_file import has_seeded_keys
from grail.contract.compiled.description import Description
from grail.contract.datatypes.own_tokens.fields import make_token_names
from grail.draft.assembled import Assembled
from grail.errors import GrailError, InsufficientFunds, InvalidInput
from grail.payments.interrupted_calls import check_no_open_call
from grail.payments.multipart.progress import list_progress
from grail.payments.multipart.records import MultipartRecord
from grail.payments.multipart.sending import PartSender, open_parts
from grail.payments.operation import make_intent, require_idempotency_keys
from grail.payments.prepared_store import NewContract
from grail.payments.receipt import Receipt
from grail.payments.recovery import has_paid
from grail.payments.send import Payer, retry_while_coins_locked, send
from grail.payments.session import Session
from grail.protocol.charms.app import Contract, identity_of, script_fe
from grail.types import OutPoint
from grail.wire import Serializable

KIND = "deploy"


@dataclass(frozen=True)
class AdapterTerms(Serializable):
    """The adapter of an exchange, which is given as a decimal number.

    `identity` is that of an adapter that existed before the call, or None if the call deploys one.
    """

    exchange: str
    vk: bytes
    identity: bytes | None


@dataclass(frozen=True)
class DeployTerms(Serializable):
    """What Retry needs to finish a deploy without the app's class.

    `token_fields` names the own tokens. `inputs` has the arguments as decimal numbers, or is None
    if only a repeat of the call can supply them. `adapters` has those of the exchanges among them.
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
    adapters: tuple[AdapterTerms, ...] = ()

    @classmethod
    def from_record(cls, record: MultipartRecord) -> DeployTerms:
        """Read the terms of a stored deploy."""
        return cls.from_fields(codec.decode(record.arguments, max_bytes=len(record.arguments)))

    @property
    def missing_adapters(self) -> list[AdapterTerms]:
        """The adapters that the call deploys."""
        return [adapter for adapter in self.adapters if adapter.identity is None]

    @property
    def first_adapter_index(self) -> int:
        """The number of parts before the adapters: the origin coin and the minters, if any."""
        return len(self.token_fields) + bool(self.token_fields)

    def with_public_arguments(self, app: Description, arguments: Arguments) -> DeployTerms:
        """Add the arguments, unless one is private: no secret is written to disk."""
        if app.get_method(DEPLOY).private or arguments.note_apps or arguments.foreign:
            return self
        inputs = tuple((name, str(number)) for name, number in arguments.private.items())
        return replace(self, inputs=inputs, decimals=arguments.decimals)


@dataclass(frozen=True)
class MultipartDeploy:
    """One run of such a deploy. `step_key` begins the keys of the first steps, if they need any.

    `arguments` has exchanges in the place of adapters. `adapter_rules` has the missing ones by vk.
    """

    wallet: Payer
    handle: AsyncDeployedApp
    minter: Description | None
    arguments: Arguments
    terms: DeployTerms
    step_key: str | None = None
    adapter_rules: Mapping[bytes, Description] = MappingProxyType({})

    @classmethod
    def from_record(cls, wallet: Payer, record: MultipartRecord) -> MultipartDeploy:
        """Read an interrupted deploy. Raises `InvalidInput` if its arguments were not stored."""
        terms = DeployTerms.from_record(record)
        session = wallet.session
        app, minter = (_load_description(session, vk) for vk in (terms.vk, terms.minter_vk))
        if terms.inputs is None or app is None or (terms.token_fields and minter is None):
            raise InvalidInput(
                f"the {record.what} is not finished, and a retry is missing its private arguments, "
                "its ceremony's keys or its app's files",
                hint="make the same call again: it sends only the rest. To drop the rest, run "
                "wallet.give_up(), or `grail give-up`",
            )
        inputs = {name: int(number) for name, number in terms.inputs}
        arguments = Arguments(
            (), inputs, types=app.get_method(DEPLOY).types, decimals=terms.decimals
        )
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
                return {}, await self._with_stored_parts(parts)._send_app(parts, first_draft, {})  # noqa: SLF001
            if parts.record is None:
                # The last part counts as the rest of this call, which nothing stops.
                script = wallet.account.script
                check_no_open_call(wallet.session, script, first_draft.kind, intent, None)
                if terms.missing_adapters:
                    await self._check_affordable(first_draft)
                drop_replaced_deploys(wallet, self.handle.description, terms.name, terms.once)
            return await self._begin_parts(parts)._send_parts(parts, first_draft)  # noqa: SLF001

    async def _check_affordable(self, app: ActionOperation) -> None:
        """Raise if the wallet cannot pay what `start` takes, or if its fee is above the limit."""
        session, script = self.wallet.session, self.wallet.account.script

        async def build() -> Assembled:
            return app.build(session.purse(script, fee_rate=self.terms.fee_rate))

        try:
            assembled = await retry_while_coins_locked(session, script, build)
        except InsufficientFunds:
            raise
        except GrailError:
            return  # this draft lacks its own tokens, and sending it may merge coins first
        app.fee_limit.check(assembled.fee, assembled.vsize)

    def _with_stored_parts(self, parts: PartSender) -> MultipartDeploy:
        """A repeat finds the adapters that are paid, but they remain parts of the call."""
        if parts.record is None:
            return self
        adapters = DeployTerms.from_record(parts.record).adapters
        return replace(self, terms=replace(self.terms, adapters=adapters))

    def _with_new_adapters(self, record: MultipartRecord) -> MultipartDeploy:
        """Drop the parts whose adapters others have deployed since, unless one was attempted."""
        session, terms = self.wallet.session, self.terms
        first_unsent = max((attempt.index + 1 for attempt in record.attempts), default=0)
        adapters = {adapter.exchange: adapter for adapter in terms.adapters}
        for adapter in terms.missing_adapters[max(first_unsent - terms.first_adapter_index, 0) :]:
            token = session.ledger.find_token(int(adapter.exchange))
            if token and (
                found := known_adapters.find_adapter(session, token.contract, [adapter.vk])
            ):
                adapters[adapter.exchange] = replace(adapter, identity=found.identity)
        return replace(self, terms=replace(terms, adapters=tuple(adapters.values())))

    def _begin_parts(self, parts: PartSender) -> MultipartDeploy:
        """Store the call, and return it with the parts that its record has."""
        if parts.record is not None and self.terms.token_fields and self._is_origin_lost(parts):
            parts.discard()
        call = self._with_stored_parts(parts)
        if parts.record is not None:
            call = call._with_new_adapters(parts.record)  # noqa: SLF001 -- the same class
            parts.update(arguments=codec.encode(call.terms.fields()), total=call._last_index + 1)  # noqa: SLF001
        elif self._last_index:
            what = _format_call_name(self.handle.description)
            parts.begin(KIND, what, codec.encode(self.terms.fields()), self._last_index + 1)
        return call

    async def _send_parts(
        self, parts: PartSender, first_draft: ActionOperation
    ) -> tuple[dict[str, NewApp], Receipt]:
        terms = self.terms
        origin = None
        minters = dict[str, NewApp]()
        with require_idempotency_keys(required=False):  # these steps pay only fees
            if terms.token_fields:
                origin = await self._create_origin(parts)
                for field in terms.token_fields:
                    minters[field] = await self._deploy_minter(parts, origin, field)
            adapters = {
                int(adapter.exchange): (
                    await self._provide_adapter(parts, origin, adapter)
                ).token.fe
                for adapter in terms.adapters
            }
        await self.wallet.session.refresh()
        ids = {field: minter.contract.token.fe for field, (minter, _) in minters.items()}
        arguments = insert_adapters(own_tokens.with_token_ids(self.arguments, ids), adapters)
        operation = await self._plan_app(arguments)
        if origin is not None:
            operation = replace(
                operation, build=own_tokens.pin_first_input(origin, operation.build)
            )
        # A repeat knows no new ids yet, so they are not part of the call's identity.
        operation = replace(operation, identity=first_draft.identity)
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
        return self.terms.first_adapter_index + len(self.terms.missing_adapters)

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
        """Return the coin from which the app gets its id."""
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
        if progress.record.total - 1 in progress.paid_parts:
            return False
        attempts = progress.record.attempts
        origin = progress.paid_parts.get(0)
        if origin is not None and self.wallet.session.ledger.get_spender(OutPoint(origin.txid, 0)):
            return True
        origin_txids = [attempt.txid for attempt in attempts if attempt.index == 0]
        has_minters = len(origin_txids) < len(attempts)
        return has_minters and (origin is None or origin_txids != [origin.txid])

    async def _deploy_minter(self, parts: PartSender, origin: OutPoint, field: str) -> NewApp:
        """Deploy the minter of an own token, for the app whose deploy will begin with `origin`."""
        from grail.contract.minter import OwnTokenMinter

        wallet, terms = self.wallet, self.terms
        session = wallet.session
        assert self.minter is not None
        local_trust.record_deploy(session, self.minter, OwnTokenMinter)
        owner = (
            session.context()
            .get_guarded_address(Contract(identity_of(origin), terms.vk))
            .script_pubkey
        )
        session.ledger.add_owner_script(owner)
        app = AsyncDeployedApp(session, self.minter, Contract(bytes(32), terms.minter_vk))
        arguments = Arguments((), {"owner": script_fe(owner)})
        operation = await app.call(wallet, DEPLOY, arguments, fee_limit=terms.fee_limit, slippage=0)
        build = own_tokens.exclude_coin(origin, operation.build)
        operation = replace(operation, build=build, identity=[*operation.identity, field])
        key = self.step_key and f"{self.step_key} minter {field}"
        send_minter = partial(app.send, wallet, once=key, fee_rate=terms.fee_rate)
        receipt = await parts.send(terms.token_fields.index(field) + 1, operation, send_minter)
        tx = await session.fetch_transaction(receipt.txid)
        app.contract = Contract(identity_of(tx.inputs[0].outpoint), terms.minter_vk)
        return app, receipt

    async def _provide_adapter(
        self, parts: PartSender, origin: OutPoint | None, adapter: AdapterTerms
    ) -> Contract:
        """Return an adapter, after deploying it if that is a part of this call."""
        if adapter.identity is not None:
            return Contract(adapter.identity, adapter.vk)
        wallet, terms = self.wallet, self.terms
        session = wallet.session
        rules = self.adapter_rules.get(adapter.vk) or _load_description(session, adapter.vk)
        if rules is None:
            raise InvalidInput(
                f"the {_format_call_name(self.handle.description)} is not finished, and this "
                "machine no longer has its adapter's files",
                hint="run wallet.give_up(), or `grail give-up`, and deploy again",
            )
        app = AsyncDeployedApp(session, rules, Contract(bytes(32), adapter.vk))
        arguments = Arguments((), {EXCHANGE_FIELD: int(adapter.exchange)})
        operation = await app.call(wallet, DEPLOY, arguments, fee_limit=terms.fee_limit, slippage=0)
        operation = replace(operation, creates=(NewContract(adapter.vk, None),))
        if origin is not None:
            operation = replace(operation, build=own_tokens.exclude_coin(origin, operation.build))
        key = self.step_key and f"{self.step_key} adapter {adapter.exchange}"
        send_adapter = partial(app.send, wallet, once=key, fee_rate=terms.fee_rate)
        index = terms.first_adapter_index + terms.missing_adapters.index(adapter)
        receipt = await parts.send(index, operation, send_adapter)
        tx = await session.fetch_transaction(receipt.txid)
        app.contract = Contract(identity_of(tx.inputs[0].outpoint), adapter.vk)
        if (exchange := session.ledger.find_token(int(adapter.exchange))) is not None:
            known_adapters.give_name(session, exchange.contract, app.contract)
        # Other deployers may use it at once, even if the rest of this call is never sent.
        has_keys = not has_seeded_keys(rules.compiled.bundle)
        await upload_new_apps(wallet, [(app, receipt)], (), has_keys=has_keys)
        return app.contract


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
    locked = outbox.locks.read_locked_coins()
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
                outbox.close(part.status.txid)
            outbox.multipart.drop(record)


def _format_call_name(app: Description) -> str:
    return f"deploy of {app.name}"


def _load_description(session: Session, vk: bytes) -> Description | None:
    raw = session.known_apps.get_description(vk)
    bundle = session.known_apps.get_bundle(vk)
    if raw is None or bundle is None:
        return None
    session.ledger.add_bundle(bundle)
    return shipped_cache.parse_description(raw, bundle.serialize())
