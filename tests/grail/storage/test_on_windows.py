"""The rules for files on Windows. Most of these tests run on Linux too."""

import os
import sys
from pathlib import Path
from unittest.mock import Mock

import pytest

from grail.errors import InvalidInput, Unavailable
from grail.storage import on_windows, private_files
from grail.storage.output_files import write_files_atomically
from grail.storage.private_files import (
    create_private,
    ensure_private_folder,
    read_private,
    write_private,
)
from grail.storage.relative_paths import format_relative_path


@pytest.fixture(autouse=True)
def sleep(monkeypatch):
    monkeypatch.setattr(private_files, "system", on_windows)
    monkeypatch.setattr(on_windows, "time", Mock())
    return on_windows.time.sleep


def test_secrets_stay_in_the_users_profile(monkeypatch, tmp_path):
    monkeypatch.setattr(Path, "home", lambda: tmp_path / "ann")
    assert ensure_private_folder(tmp_path / "ann" / "state").is_dir()
    with pytest.raises(InvalidInput):
        ensure_private_folder(tmp_path / "ann" / ".." / "anna")
    with pytest.raises(InvalidInput):
        create_private(tmp_path / "key", b"secret")
    assert not list(tmp_path.glob("*key*"))
    (tmp_path / "key").write_bytes(b"secret")
    with pytest.raises(InvalidInput):
        read_private(tmp_path / "key", secret=True)


@pytest.mark.parametrize("name", ["con.json", "NUL", "com1.deposits.json"])
def test_a_devices_name_is_rejected(tmp_path, name):
    for use in (read_private, ensure_private_folder, lambda path: write_private(path, b"")):
        with pytest.raises(InvalidInput):
            use(tmp_path / name)
    assert read_private(tmp_path / "conny.json") is None


def test_only_a_busy_file_is_retried_and_not_for_ever(sleep):
    with pytest.raises(FileNotFoundError):
        on_windows.retry_while_busy(Mock(side_effect=FileNotFoundError))
    with pytest.raises(PermissionError):
        on_windows.retry_while_busy(Mock(side_effect=PermissionError))
    assert sleep.call_count == on_windows.MAX_RETRIES
    assert on_windows.retry_while_busy(Mock(side_effect=[PermissionError, 7])) == 7


def test_checking_a_process_sends_no_signal(monkeypatch):
    monkeypatch.delattr(os, "kill")
    assert on_windows.read_start_time(os.getpid()) > 0
    assert on_windows.read_start_time(0) is None


if sys.platform == "win32":

    def test_a_path_on_another_drive_stays_absolute():
        assert format_relative_path(r"C:\a\b\jar.py", r"C:\a") == "b/jar.py"
        assert format_relative_path(r"D:\jar.py", r"C:\a") == "D:/jar.py"

    def test_an_open_file_is_replaced_once_it_is_closed(tmp_path, sleep):
        path = tmp_path / "file"
        write_private(path, b"old")
        with path.open("rb") as reader:
            with pytest.raises(Unavailable):
                write_private(path, b"new")
            assert reader.read() == b"old"
            sleep.side_effect = lambda _: reader.close()
            write_private(path, b"new")
        assert path.read_bytes() == b"new"
        assert list(tmp_path.iterdir()) == [path]

    def test_no_output_file_changes_if_one_is_open(tmp_path):
        paths = [tmp_path / "proof", tmp_path / "public"]
        write_files_atomically(dict.fromkeys(paths, "old\n"))
        with paths[1].open("rb"), pytest.raises(InvalidInput):
            write_files_atomically(dict.fromkeys(paths, "new\n"))
        assert [path.read_bytes() for path in paths] == [b"old\n"] * 2
        write_files_atomically(dict.fromkeys(paths, "new\n"))
        assert [path.read_bytes() for path in paths] == [b"new\n"] * 2
