"""The methods of a `Devnet` that change its roster: the operators and the accepted builds."""

from __future__ import annotations

from collections.abc import Callable, Collection
from pathlib import Path

from grail.client.chain.rosters import RosterChanged
from grail.display.progress import open_progress_bar
from grail.errors import InvalidInput, Unavailable
from grail.protocol.attestation.attested import MEASURED
from grail.protocol.attestation.builds import read_build
from grail.protocol.attestation.pcr import CONFIGURATION, measured
from grail.protocol.attestation.verifier import Measurement
from grail.protocol.requests.attesting import Image
from grail.protocol.roster.state import RosterState
from grail_devnet.image.changed import copy_with_change
from grail_devnet.image.launch import remove_folder
from grail_devnet.image.measure import measure_image
from grail_devnet.network.handle import DevnetHandle
from grail_devnet.network.impostor_link import CHANGED
from grail_devnet.network.launcher import believe, disbelieve
from grail_devnet.network.roster_change import JOIN_SECONDS, RosterChange
from grail_devnet.network.startup import Progress
from grail_devnet.network.upgrade import Upgrade, installed

LINE = b"# another build\n"
"""The line that `accept_build()` appends to a file, once more for each new build."""


class RosterControls(DevnetHandle):
    """Adds, removes and upgrades a devnet's operators."""

    def change_roster(
        self,
        *,
        remove: Collection[str] = (),
        add: int = 0,
        quorum: int | None = None,
        progress: Progress | None = None,
    ) -> RosterChanged:
        """Change the roster (the list of operators): `add` new ones join, those in `remove` leave.

        The old quorum signs a transaction that names the next roster. Once it has enough
        confirmations, the operators' hosts pass the group key on to that roster. All addresses stay
        valid. Operators that left keep running without a share of the key, until `retire()` ends
        them. If an earlier change is not finished, this method waits for that change first. Raises
        `InvalidInput`, `Unavailable` and `QuorumNotReached`.
        """
        # The progress bar has a step for the message "operators to join", and one for their links.
        # If this process starts the new operators, it also has a step for each operator.
        join_steps = (add + 2 if self._is_manager else 2) if add else 0
        with open_progress_bar("roster", join_steps + 4, shown=progress is None) as bar:
            report_progress = progress or bar
            self._portal.call(self._make_roster_change(report_progress).has_key)
            self._portal.call(self._make_roster_change(report_progress).check, remove, add, quorum)
            old_names = {operator.name for operator in self.file.operators}
            if add:
                report_progress(f"operators to join: {add}")
                self._add_operators(add, report_progress)
            return self._portal.call(
                self._make_roster_change(report_progress).run, remove, quorum, old_names
            )

    def _add_operators(self, count: int, progress: Progress) -> None:
        """Start new operators. Returns when they know all rosters."""
        if not self._is_manager:
            self._send_manager_request("join", count, JOIN_SECONDS)
            return
        change = self._make_roster_change(progress)
        try:
            self._portal.call(change.join, count)
        finally:
            self.file = change.file

    def _make_roster_change(self, progress: Progress = lambda _: None) -> RosterChange:
        node = self.node.inner
        configuration = self.configuration
        return RosterChange(self.file, self.folder, self.backend, node, configuration, progress)

    def accept_build(
        self, changed: str = CHANGED, line: bytes = LINE, *, file: Path | None = None
    ) -> RosterState:
        """Change to a roster that accepts another build of the enclave, besides the current ones.

        The new build is the network's first build with lines added to the file `changed`. Operators
        that join from now on run the new build. With `file`, the new build is instead the one in
        that file, such as dist/grail-enclave.eif for AWS Nitro. No operator of this network runs
        that build.

        Returns the new roster. Raises `InvalidInput` for an unsuitable file, and `Unavailable` if
        no quorum agrees.
        """
        if file is not None:
            return self._accept_external_build(read_build(file))
        number = len(self.folder.builds) + 1
        image = copy_with_change(
            self.folder.image, self.folder.build(number), changed, line * (number - 1)
        )
        try:
            return self._change_accepted_builds((), lambda images: images | {image.registers})
        except BaseException:
            remove_folder(image.folder)
            raise

    def _accept_external_build(self, build: Measurement) -> RosterState:
        pcrs = {index: build.pcrs[index] for index in MEASURED}
        registers = tuple(pcrs.values())
        state = self._change_accepted_builds((), lambda images: images | {registers})
        pcrs[CONFIGURATION] = measured(self.folder.configuration.read_bytes())
        measurement_file = self.folder.path / f"image-{pcrs[0].hex()[:12]}.json"
        believe(measurement_file, Measurement(pcrs))
        return state

    def drop_build(self, build: str) -> RosterState:
        """Change to a roster without one of the accepted builds.

        The operators that run this build leave the roster. `build` is the first digits of the
        build's PCR0 in hex, as `grail roster` shows them. From then on, `policy()` rejects the
        build, too. Returns the new roster.

        Raises `InvalidInput` if the build is not accepted, if it is the newest build (new operators
        need it), or if too few operators would remain. Raises `Unavailable` if no quorum agrees.
        """
        if measure_image(self.folder.builds[-1]).pcrs[0].hex().startswith(build.lower()):
            raise InvalidInput(
                "the newest build cannot be dropped, because new operators run it",
                hint="accept another build first",
            )
        change = self._make_roster_change()
        image, affected_operators = self._portal.call(change.runs, build)
        if affected_operators:
            self._portal.call(change.check, affected_operators, 0, None)
        state = self._change_accepted_builds(affected_operators, lambda images: images - {image})
        disbelieve(self.folder, state)
        return state

    def upgrade(self, progress: Progress | None = None) -> RosterState:
        """Move all operators to the enclave of the installed Grail Pro, while signing goes on.

        Without an upgrade, a network keeps the enclaves with which it was made, even if a newer
        version of Grail Pro starts the network again. First, the quorum accepts the new build. Then
        the operators move, a few at a time, and keep their keys and their places in the roster.
        Finally, the quorum drops the old builds. After an interruption, call this again.
        Operators that have left the roster keep their old build until `retire()` ends them.
        Update all wallets first: an older one can lose sight of apps until it is updated.

        Returns the newest roster. Raises `InvalidInput` if the installed version has other signing
        rules, and `Unavailable`.
        """
        if not self._is_manager:
            raise Unavailable(
                "only the program that runs this network can upgrade its operators",
                hint="call devnet.upgrade() in that program, "
                f"or run `grail devnet upgrade --name {self.file.name}`",
            )
        with open_progress_bar(
            "upgrade", len(self.file.operators) + 3, shown=progress is None
        ) as bar:
            report_progress = progress or bar
            report_progress("preparing the installed build")
            image = installed(self.folder, self.configuration)
            # A stop may have interrupted the last roster change.
            self._portal.call(self._make_roster_change().has_key)
            newest_state = self._portal.call(self._make_roster_change().newest)
            if image.registers not in newest_state.images:
                report_progress("the quorum accepts the new build")
                self._change_accepted_builds((), lambda images: images | {image.registers})
            change = self._make_roster_change()
            upgrade = Upgrade(self.file, self.backend, image)
            state = self._portal.call(change.newest)
            batch_size = max(len(state.seats) - state.quorum, 1)
            # An operator that has left cannot move: it does not get the roster with the new build.
            while members := [each for each in upgrade.waiting() if each.key in state.keys]:
                batch = members[:batch_size]  # the others sign meanwhile
                report_progress(f"upgrading: {', '.join(operator.name for operator in batch)}")
                self._portal.call(upgrade.move, batch)
                self._portal.call(change.in_step, state.roster)
            if state.images != (image.registers,):
                report_progress("the quorum drops the old builds")
                self._portal.call(change.wait_for_build, state.roster, image.pcrs[0])
                state = self._change_accepted_builds((), lambda _: {image.registers})
                disbelieve(self.folder, state)
        return state

    def _change_accepted_builds(
        self,
        remove: Collection[str],
        select_builds: Callable[[frozenset[Image]], Collection[Image]],
    ) -> RosterState:
        """Change to a roster that accepts other builds.

        `select_builds` gets the accepted builds, and returns the builds to accept. `remove` has the
        operators to remove.
        """
        with open_progress_bar("builds", 6, shown=True) as report_progress:
            change = self._make_roster_change(report_progress)
            self._portal.call(change.has_key)
            images = select_builds(frozenset(self._portal.call(change.newest).images))
            names = {operator.name for operator in self.file.operators}
            self._portal.call(change.run, remove, None, names, images)
            return self._portal.call(change.newest)

    def ask_to_leave(self, name: str, *, leaving: bool = True) -> None:
        """Have an operator ask to leave the roster. With `leaving=False`, it withdraws the request.

        The operator votes and signs as before, until `change_roster(remove=[name])` removes it.
        This returns after some seconds, when most other operators know of the request. `grail
        roster` then shows the request. Raises `InvalidInput` for an operator outside the roster,
        and `Unavailable` for an operator that is down or cut off.
        """
        operator = self.file.get_operator(name)
        self._portal.call(self._make_roster_change().leave, operator, leaving=leaving)

    def retire(self, *names: str) -> None:
        """End operators that are no longer in the newest roster, and forget their URLs.

        First, the members get all users' backups that only these operators have. Raises
        `InvalidInput` for an unknown operator, and for a member of the roster. Raises `Unavailable`
        if a backup could be lost.
        """
        if not self._is_manager:
            self._send_manager_request("retire", names)
            return
        change = self._make_roster_change()
        self._portal.call(change.check_left, names)
        self.backend.stop([node for name in names for node in self._resolve_node_names(name)])
        self.file = change.without(names)
