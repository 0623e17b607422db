"""Stores the transactions that an enclave has locked, so that a restarted host can finish them.

An enclave locks a transaction that a quorum voted for, and then refuses conflicting ones. Each file
has the request (a `commit` frame) that caused one lock. The file is deleted when the host no longer
watches the transaction (`rebroadcaster`).

A lost or changed file does not affect safety, since the enclave checks the votes in each file.
Each file is named after the transaction's family: a hash that ignores the change output's amount.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from pathlib import Path

from grail.errors import GrailError, Unavailable
from grail.protocol.requests.frames import COMMIT, Frame, read_sign
from grail.protocol.rounds.messages import Family
from grail.storage.private_files import ensure_private_folder, write_private

log = logging.getLogger("grail_host")


class CommitJournal:
    """Stores `commit` frames by family, in memory only."""

    def __init__(self, frames: Mapping[Family, Frame] | None = None) -> None:
        self.kept = dict(frames or {})

    def put(self, family: Family, frame: Frame) -> None:
        """Store a frame. If writing fails, the frame stays in memory, and signing goes on."""
        self.kept[family] = frame
        self.flush()

    def flush(self) -> None:
        """A hook for subclasses, which write the frames in memory to a disk or a database."""

    def drop(self, family: Family) -> None:
        """Delete the frame of a transaction that the host no longer watches."""
        self.kept.pop(family, None)

    def frames(self) -> list[Frame]:
        """The stored frames, oldest first."""
        return list(self.kept.values())

    def close(self) -> None:
        """A hook for subclasses, which finish their writes and close their database."""


class FolderJournal(CommitJournal):
    """Stores `commit` frames by family, each in a file of a private folder.

    A frame that cannot be written stays in memory until a later attempt. The constructor raises
    `InvalidInput` if other users can enter the folder.
    """

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self._folder = ensure_private_folder(folder)
        self._is_disk_full = False

    def flush(self) -> None:
        """Move the frames from memory to the folder. A full disk is logged only once."""
        if not self.kept:
            return
        for family, frame in list(self.kept.items()):
            try:
                write_private(self._folder / family.hex(), frame.raw)
            except Unavailable as exc:
                if not self._is_disk_full:
                    log.warning("decided transactions are in memory only: %s", exc)
                self._is_disk_full = True
                return
            del self.kept[family]
        if self._is_disk_full:
            log.info("decided transactions are on disk again")
        self._is_disk_full = False

    def drop(self, family: Family) -> None:
        """Delete the frame of a transaction that the host no longer watches."""
        super().drop(family)
        (self._folder / family.hex()).unlink(missing_ok=True)

    def frames(self) -> list[Frame]:
        """The frames in the folder, oldest first. Damaged files are deleted."""
        frames = []
        for path in sorted(self._folder.glob("[!.]*"), key=lambda path: path.stat().st_mtime_ns):
            entry = parse_commit_frame(path.read_bytes())
            if entry is None or entry[0].hex() != path.name:
                path.unlink(missing_ok=True)
            else:
                frames.append(entry[1])
        return frames


def parse_commit_frame(raw: bytes) -> tuple[Family, Frame] | None:
    """Read a stored `commit` frame. Returns its family and the frame, or None if it is damaged."""
    try:
        frame = Frame.parse(raw)
        votes, _ = read_sign(frame.body)
    except GrailError as exc:
        log.warning("journal: %s", exc)
        return None
    return (votes[0].family, frame) if frame.kind == COMMIT else None
