"""Moves operators to another build of the enclave. The operators keep their keys.

First, a quorum of the operators accepts the new build. Then each operator moves:

1. The operator gets a key in the key service (KMS) that both builds may use.
2. The old enclave encrypts its records under this key.
3. The new enclave decrypts them, and encrypts them under a key that only the new build may use.

After an interruption, another attempt continues the move. It can tell how far the move got: the
records name the key that encrypts them, and the emulated security module names the build to run.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass

from grail.errors import InvalidInput, Unavailable
from grail.protocol.requests.configuration import Configuration
from grail.storage.network_file import NetworkFile, Operator, format_start_command
from grail_devnet.aws.kms_keys import KmsKey
from grail_devnet.aws.nsm_authority import Authority
from grail_devnet.aws.nsm_module import EmulatedModule
from grail_devnet.backend.processes import ProcessBackend
from grail_devnet.bootstrap.zones import name_replicas
from grail_devnet.image import launch
from grail_devnet.image.measure import Image, measured_before
from grail_devnet.network import clusters
from grail_devnet.network.host_settings import tell_hosts
from grail_devnet.network.launcher import believe
from grail_devnet.network.restart import restart
from grail_devnet.network.state import StateFolder
from grail_enclave.rules.signing_rules import RULES, rule_names
from grail_enclave.sealed.sealing import KEY, SealedKey
from grail_host.storage.record_store import open_store


def installed(folder: StateFolder, configuration: Configuration) -> Image:
    """Return the build of the installed Grail Pro. If it is new, add it to the network's folder.

    Raises `InvalidInput` if the installed version's signing rules differ from the network's rules.
    """
    if configuration.rules != rule_names(RULES):
        raise InvalidInput(
            f"the network's {len(configuration.rules)} signing rules differ from this version's "
            f"{len(RULES)}",
            hint=f"continue the network with its old enclaves: {format_start_command(folder.path)}",
        )
    # A build gets its number only when it is complete, so a killed upgrade leaves none half made.
    if folder.next_build.exists():
        launch.remove_folder(folder.next_build)
    new_image = launch.write_image(folder.next_build)
    for existing_image in map(measured_before, folder.builds):
        if existing_image.pcrs == new_image.pcrs:
            launch.remove_folder(new_image.folder)
            return existing_image
    target = folder.build(len(folder.builds) + 1)
    believe(
        target.with_suffix(".json"), new_image.build_measurement(folder.configuration.read_bytes())
    )
    return measured_before(new_image.folder.rename(target))


@dataclass(frozen=True)
class Upgrade:
    """Moves the operators to the build `image`. This must be the process that runs the network."""

    file: NetworkFile
    backend: ProcessBackend
    image: Image

    @property
    def _folder(self) -> StateFolder:
        return StateFolder(self.file.folder)

    def waiting(self) -> list[Operator]:
        """Return the operators that have not finished their move."""
        return [
            operator
            for operator in sorted(self.file.operators, key=lambda member: member.name)
            if self._read_running_pcr0(operator) != self.image.pcrs[0]
            or len(KmsKey.load_operator_keys(self._folder.kms, operator.name)) > 1
        ]

    def _read_running_pcr0(self, operator: Operator) -> bytes:
        """Return PCR0 of the build that an operator runs."""
        node = clusters.working(operator)[1]
        return EmulatedModule.load(self._folder.module(node)).pcrs[0]

    async def move(self, operators: Sequence[Operator]) -> None:
        """Move these operators, and return when their enclaves have their keys again.

        Raises `Unavailable`.
        """
        # A failure of one operator must not interrupt the moves of the others.
        for failure in await asyncio.gather(
            *map(self._upgrade_operator, operators), return_exceptions=True
        ):
            if failure is not None:
                raise failure

    async def _upgrade_operator(self, operator: Operator) -> None:
        old_pcr0 = self._read_running_pcr0(operator)
        new_pcr0 = self.image.pcrs[0]
        nodes = list(name_replicas(operator.name, operator.zones).values())
        if old_pcr0 != new_pcr0:
            self._generate_next_kms_key(operator, old_pcr0, new_pcr0)
            try:
                await self._restart_enclaves(nodes, clusters.working(operator)[1])
            except Unavailable as exc:
                await self._roll_back_operator(operator, nodes)
                raise Unavailable(
                    f"{operator.name} could not seal its records under a new key, and runs its old "
                    f"build as before: {exc}",
                    hint="upgrade again, or replace the operator: grail devnet change-roster "
                    f"--remove {operator.name} --add 1 --name {self.file.name}",
                ) from exc
            authority = Authority.load(self._folder.path)
            build = self.image.build_measurement(self._folder.configuration.read_bytes())
            for node in nodes:
                module = EmulatedModule.generate(authority, build.pcrs)
                module.save(self._folder.module(node))
        self._generate_next_kms_key(operator, new_pcr0)
        await self._restart_enclaves(nodes, *nodes)
        for key in KmsKey.load_operator_keys(self._folder.kms, operator.name)[:-1]:
            (self._folder.kms / f"{key.id}.key").unlink()
        tell_hosts(self.file)

    async def _roll_back_operator(self, operator: Operator, nodes: list[str]) -> None:
        """Delete the keys after the one that seals an operator's records, and start it again.

        The enclaves of earlier versions cannot seal more than 256 MiB again. While the host offers
        them a newer key, they do not start.
        """
        self.backend.stop(f"{node}/enclave" for node in nodes)
        with closing(open_store(str(self._folder.get_store_path(operator.name)))) as store:
            store.open()  # from now on, no write of the ended enclave can arrive
            arn = SealedKey.parse(store.get(KEY) or b"").arn
        keys = KmsKey.load_operator_keys(self._folder.kms, operator.name)
        for key in keys[[candidate.arn for candidate in keys].index(arn) + 1 :]:
            (self._folder.kms / f"{key.id}.key").unlink()
        tell_hosts(self.file)
        await self._restart_enclaves(nodes, *nodes)

    def _generate_next_kms_key(self, operator: Operator, *pcr0s: bytes) -> None:
        """Generate an operator's next key in the key service, for builds with these PCR0s."""
        newest_key = KmsKey.load_operator_keys(self._folder.kms, operator.name)[-1]
        newest_key.generate_successor([pcr0.hex() for pcr0 in pcr0s]).save(self._folder.kms)
        tell_hosts(self.file)

    async def _restart_enclaves(self, nodes: list[str], *nodes_to_start: str) -> None:
        """Stop the enclaves of `nodes`, then start those of `nodes_to_start`."""
        self.backend.stop(f"{node}/enclave" for node in nodes)
        await restart(self.backend, self.file, [f"{node}/enclave" for node in nodes_to_start])
