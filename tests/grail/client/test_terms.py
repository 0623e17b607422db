"""Deposit terms are written down before anything is paid, and no program drops another's."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest

from grail.apps.zkbtc.deposit import MAX_FEE
from grail.client.deposits import Terms
from grail.draft.escrow import DEFAULT_RECOVERY_DELAY
from grail.errors import DecodeError, Unavailable
from grail.storage.store import DiskStore


def deposit(delay: int) -> SimpleNamespace:
    return SimpleNamespace(max_fee=MAX_FEE, delay=delay)


def kept(path: Path) -> set[int]:
    return {delay for _, delay in json.loads(path.read_text())}


def test_two_programs_with_one_wallet_keep_each_others_terms(tmp_path: Path) -> None:
    notebook, shell = (Terms(DiskStore.open(tmp_path), "alice") for _ in range(2))
    shell.remember(deposit(DEFAULT_RECOVERY_DELAY + 1))
    notebook.remember(deposit(DEFAULT_RECOVERY_DELAY + 2))
    assert kept(tmp_path / "wallets" / "alice.deposits") == {
        DEFAULT_RECOVERY_DELAY,
        DEFAULT_RECOVERY_DELAY + 1,
        DEFAULT_RECOVERY_DELAY + 2,
    }
    assert (
        shell.used()
        == notebook.used()
        == {(MAX_FEE, DEFAULT_RECOVERY_DELAY + more) for more in range(3)}
    )


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_file_that_an_editor_saved_is_read(tmp_path: Path, encoding: str) -> None:
    terms = Terms(DiskStore.open(tmp_path), "alice")
    terms.remember(deposit(DEFAULT_RECOVERY_DELAY + 1))
    file = tmp_path / "wallets" / "alice.deposits"
    file.write_text(file.read_text() + "\r\n", encoding=encoding)
    assert terms.used() == {
        (MAX_FEE, DEFAULT_RECOVERY_DELAY),
        (MAX_FEE, DEFAULT_RECOVERY_DELAY + 1),
    }


def test_a_damaged_file_and_a_missing_folder_have_names(tmp_path: Path) -> None:
    terms = Terms(DiskStore.open(tmp_path), "alice")
    terms.remember(deposit(DEFAULT_RECOVERY_DELAY + 1))
    for damaged in ("", "{"):
        (tmp_path / "wallets" / "alice.deposits").write_text(damaged)
        with pytest.raises(DecodeError, match="terms"):
            terms.remember(deposit(DEFAULT_RECOVERY_DELAY + 2))
    shutil.rmtree(tmp_path / "wallets")
    with pytest.raises(Unavailable, match="cannot be written"):
        terms.remember(deposit(DEFAULT_RECOVERY_DELAY + 1))
