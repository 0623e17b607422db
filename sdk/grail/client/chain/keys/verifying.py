"""Checks a deployed app and its family against their classes and ceremonies (threat Z27)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import chain
from pathlib import Path

import anyio

from grail.apps.exchange.adapter import make_adapter_class
from grail.apps.orders.rules import make_desk_class
from grail.apps.shipped import compile_network_apps
from grail.client.chain.adapters import find_exchange_class
from grail.client.chain.app_reader import AppReader
from grail.client.chain.apps import children, known_adapters, local_trust, lookalikes, related_apps
from grail.client.chain.apps.program_classes import list_exchange_classes_named
from grail.client.chain.find_app import find_app
from grail.client.chain.orders.async_desk import AsyncOrderDesk
from grail.client.guards.leaf_values import iter_field_leaves
from grail.client.keys import folder
from grail.client.keys.verifying import PUBLIC_SEED_LABEL, Folders, VerifiedApp, VerifiedMember
from grail.client.maps.first_entries import find_deploy_maps, replace_first_entries
from grail.client.orders.reader import is_desk
from grail.contract.app_class.old_swaps import suggest_partial_swaps
from grail.contract.app_class.utxo_classes import MainUtxo, get_own_tokens
from grail.contract.circuits.ceremony import layout
from grail.contract.circuits.ceremony.folder import verify
from grail.contract.circuits.ceremony.keys import Keys
from grail.contract.circuits.compiler import CompiledApp
from grail.contract.circuits.keys.key_file import has_seeded_keys
from grail.contract.compiled.description import Description
from grail.contract.datatypes.abi.scalars import EXCHANGE
from grail.contract.pipeline.pooled_compiler import describe
from grail.contract.pooled_app import PooledApp
from grail.draft.app_call import AppOnChain
from grail.errors import CeremonyInvalid, GrailError, Incorrect, InvalidInput, Unavailable
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.protocol.charms.bundle import Bundle
from grail.user_input.short_repr import format_input
from grail.wallet import family
from grail.wallet.family import FamilyMember, Role


async def verify_app(
    session: Session, contract: Contract, app: type[PooledApp], keys: Folders = None
) -> VerifiedApp:
    """Check that a deployed app and its related apps have a class's rules and the expected keys.

    See `Connection.verify_app`.
    """
    if not (isinstance(app, type) and issubclass(app, PooledApp)):
        raise InvalidInput(
            f"got {format_input(app, 60)}, expected a class of an app",
            hint='pass the class itself: net.verify_app("FUND", Fund, keys="keys")',
        )
    verifier = _FamilyVerifier(app, keys)
    descriptions = dict[bytes, Description]()
    await session.refresh()
    label = session.labels.format_token(contract.token)
    members = list[VerifiedMember]()
    name = "the app" if "/" in label else label
    for member in family.iter_family_members(session.ledger, contract, descriptions.get):
        path = ".".join((name, *member.path))
        if member.vk is None:
            raise Unavailable(
                f"{path} refers to an app that this machine cannot find, so it cannot be checked",
                hint="try again when the hosts respond; until then, pay nothing into the app",
            )
        member_contract = member.contract or Contract(bytes(32), member.vk)
        if (
            description := await related_apps.fetch_description(
                session, member_contract, with_bundle=True
            )
        ) is None:
            if member.vk not in session.ledger.bundles:
                raise Unavailable(f"no host has the bundle of {path}", hint="try again later")
            raise _make_mismatch_error(f"{path} was not compiled from a class")
        if member.contract is not None:
            AppReader(
                session, description, member_contract
            ).get_chain_state()  # raises if it is not on this network
        if member.parent is None and is_desk(description) and describe(app).trades is not None:
            verifier = _FamilyVerifier(make_desk_class(app), keys)  # no file has a desk's class
        descriptions[member.vk] = description
        members.append(
            await anyio.to_thread.run_sync(verifier.verify_member, path, member, description)
        )
    on_chain = AppReader(session, descriptions[contract.vk], contract).get_chain_state()
    for problem in lookalikes.find_own_token_problems(name, on_chain):
        raise _make_mismatch_error(problem)
    if is_desk(descriptions[contract.vk]):
        await AsyncOrderDesk.open(session, contract)  # raises unless it has its exchange's tokens
    members += await _verify_adapters(session, name, on_chain, verifier)
    for vk in descriptions:
        local_trust.record_verified(session, vk)
    return VerifiedApp(tuple(members))


async def _verify_adapters(
    session: Session, name: str, app: AppOnChain, verifier: _FamilyVerifier
) -> list[VerifiedMember]:
    """Check the adapters in an app's fields, if this program has their exchanges' classes."""
    members = []
    for leaf in iter_field_leaves(app.description.main_utxo, app.pool_fields):
        token = session.ledger.find_token(leaf.number or 0) if leaf.type is EXCHANGE else None
        if token is None:
            continue
        adapter = token.contract
        deployed = await related_apps.fetch_description(session, adapter, with_bundle=True)
        exchange = known_adapters.find_adapted_exchange(session, adapter)
        if deployed is None or exchange is None:
            continue
        if (exchange_class := await find_exchange_class(await find_app(session, exchange))) is None:
            continue
        path = f"{name}.{leaf.path}"
        adapter_class = make_adapter_class(exchange_class)
        members.append(
            await anyio.to_thread.run_sync(verifier.verify_adapter, path, adapter_class, deployed)
        )
        for problem in lookalikes.find_false_identity_fields(
            path, AppReader(session, deployed, adapter).get_chain_state()
        ):
            raise _make_mismatch_error(problem)
        known_adapters.record_adapter_vk(session, exchange.vk, adapter.vk)
    return members


class _FamilyVerifier:
    """Compares the members of one family. Each folder is verified once."""

    def __init__(self, app: type[MainUtxo], keys: Folders) -> None:
        paths = keys if isinstance(keys, list | tuple) and keys else [keys] * (keys is not None)
        self._app = app
        self._folders = [*map(folder.read_folder_path, paths)]
        self._ceremonies: dict[type[MainUtxo], list[Keys]] = {}

    def verify_member(
        self, name: str, member: FamilyMember, deployed: Description
    ) -> VerifiedMember:
        """Raise `Incorrect` unless a member's class and keys give exactly its vk."""
        bundle = deployed.compiled.bundle
        classes = family.find_member_classes(self._app, member)
        candidates = (_copy_first_entries(describe(app_class), deployed) for app_class in classes)
        expected = next(
            (candidate for candidate in candidates if candidate.bundle.about == bundle.about), None
        )
        if expected is None:
            raise _make_mismatch_error(
                f"{name} has different rules from the class {classes[0].__name__}",
                f"{suggest_partial_swaps(classes)}pass the unchanged class. If the compiler has "
                "been corrected since the deploy, the app's rules differ from its class: deploy "
                "it again",
            )
        if has_seeded_keys(bundle) and self._folders:
            raise _make_mismatch_error(
                f"{name} has no keys from a ceremony, only those of {PUBLIC_SEED_LABEL}"
            )
        sources = [None] if has_seeded_keys(bundle) else self._find_ceremonies(name, member)
        for keys in sources:
            keyed_app = expected if keys is None else folder.attach_verified_keys(expected, keys)
            # Each child is a member too, so its vk is compared later.
            if replace(keyed_app.bundle, children=bundle.children).vk == member.vk:
                return VerifiedMember(name, member.role.value, expected.name, bundle.vk, keys)
        source = "the public seed" if keys is None else keys.folder
        raise _make_mismatch_error(
            f"{name} has {_format_bundle_difference(bundle, keyed_app.bundle)} than its class gets "
            f"from {source}"
        )

    def verify_adapter(
        self, name: str, adapter: type[MainUtxo], deployed: Description
    ) -> VerifiedMember:
        """Raise `Incorrect` unless an adapter has its class's rules, and the folders' keys."""
        bundle = deployed.compiled.bundle
        expected = describe(adapter).compiled
        ceremonies = (self._verify_matching_folders(app, []) for app in (self._app, adapter))
        sources: Iterable[Keys | None] = chain(*ceremonies) if self._folders else [None]
        for keys in sources:
            with suppress(GrailError, KeyError):  # a ceremony may lack this adapter
                keyed_app = (
                    expected if keys is None else folder.attach_verified_keys(expected, keys)
                )
                if keyed_app.vk == bundle.vk:
                    return VerifiedMember(name, "adapter", expected.name, bundle.vk, keys)
        source = "the folders that were passed" if self._folders else PUBLIC_SEED_LABEL
        raise _make_mismatch_error(
            f"{name} does not have the rules of a {expected.name} with keys from {source}, so it "
            "could keep all that a trade gets above its min_out"
        )

    def _find_ceremonies(self, name: str, member: FamilyMember) -> list[Keys]:
        """Return the ceremonies for a member's class. Children and minters share their app's."""
        while member.parent is not None and member.role is not Role.CALLEE:
            member = member.parent
        [app] = family.find_member_classes(self._app, member)
        if app not in self._ceremonies:
            errors = list[str]()
            self._ceremonies[app] = [*self._verify_matching_folders(app, errors)]
            if not self._ceremonies[app]:
                raise InvalidInput(
                    "; ".join(
                        [
                            f"{name} claims keys from a ceremony, but its folder was not passed",
                            *errors,
                        ]
                    ),
                    hint='pass the folders of the app and its callees: keys=["keys", "pool-keys"], '
                    "or --keys for each",
                )
        return self._ceremonies[app]

    def _verify_matching_folders(self, app: type[MainUtxo], errors: list[str]) -> Iterator[Keys]:
        """Yield each folder that is for an app's class. Add the others' mismatches to `errors`."""
        groups: list[Sequence[CompiledApp]] = [compile_ceremony_apps([app])]
        if groups[0][0].vk in {network_app.vk for network_app in compile_network_apps()}:
            groups.append(compile_network_apps())
        for path, apps in ((path, apps) for path in self._folders for apps in groups):
            try:
                apps = [*apps, *_compile_listed_adapters(path, apps)]  # noqa: PLW2901
                layout.load_manifest(path, layout.list_circuits(apps))
            except (InvalidInput, CeremonyInvalid) as exc:
                errors.append(str(exc.args[0]))
            else:
                yield verify(path, apps, progress=True)


def _compile_listed_adapters(path: Path, others: Sequence[CompiledApp]) -> Iterator[CompiledApp]:
    """Yield the adapters that a ceremony has besides these apps. Only its manifest names them."""
    for name in sorted(layout.read_manifest(path).apps.keys() - {app.name for app in others}):
        if name.endswith("Adapter"):
            for exchange in list_exchange_classes_named(name.removesuffix("Adapter"))[:1]:
                yield describe(make_adapter_class(exchange)).compiled


def compile_ceremony_apps(apps: Sequence[type[MainUtxo]]) -> list[CompiledApp]:
    """Return what one ceremony for these classes covers: them, their minters and their children."""
    minters = {own_token.minter for app in apps for own_token in get_own_tokens(app).values()}
    descriptions = [*map(describe, (*apps, *minters))]
    descendants = [
        child
        for pair in zip(apps, descriptions, strict=False)
        for child in children.describe_descendants(*pair)
    ]
    return [description.compiled for description in (*descriptions, *descendants)]


def _copy_first_entries(expected: Description, deployed: Description) -> CompiledApp:
    """Copy the first entries of the maps whose entries the class leaves to the deployer."""
    if map_names := {shape.name for shape in find_deploy_maps(expected)}:
        expected, _ = replace_first_entries(
            expected, {m.name: m.first for m in deployed.maps if m.name in map_names}
        )
    return expected.compiled


def _format_bundle_difference(actual: Bundle, expected: Bundle) -> str:
    keys = {action.name: action.vk for action in expected.actions.values()}
    differing_actions = [
        action.name for action in actual.actions.values() if keys.get(action.name) != action.vk
    ]
    return (
        f"different keys for {', '.join(differing_actions)}"
        if differing_actions
        else "another bundle"
    )


def _make_mismatch_error(
    message: str, hint: str = "pay nothing into this app, and ask its author"
) -> Incorrect:
    return Incorrect(message, hint=hint)
