"""The guide to Charms' spells shows what its commands print."""

import shutil

import pytest
from drivers import shell
from page_outputs import read_console

from grail.protocol.charms.upstream.keys import VARIABLE


@pytest.mark.docs
def test_the_guide_shows_the_output_for_its_transaction(vectors, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv(VARIABLE, str(vectors / "charms/vk"))
    shutil.copy(vectors / "charms/charms_lib_test_bitcoin-tx_8eaaa95.json", "bitcoin-tx.json")
    exit_codes = []
    for arguments, shown in read_console("docs/how-to/charms-spells.md"):
        result = shell.grail(*arguments)
        lines = (result.stdout + result.stderr).splitlines()
        assert [line for line in lines if not line.startswith("  hint:")] == shown
        exit_codes.append(result.returncode)
    assert exit_codes == [0, 0, 1]
