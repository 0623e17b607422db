"""`grail.dump` and `grail.load` keep a simulation in a file, or say why they cannot."""

import gzip
import os
import pickle
import subprocess
import sys
import threading
from pathlib import Path

import joblib
import numpy as np
import pytest

import grail
from grail.errors import InvalidInput
from grail.storage import pickles

NOTEBOOK = """
import grail

class Jar(grail.PooledApp):
    tips: grail.U64 = 0

    @grail.action
    def tip(self, tx: grail.Call, sats: grail.U64):
        tx.pay_in(grail.SATS, sats)
        self.tips += 1

sim = grail.simulate()
alice = sim.wallet("alice")
jar = alice.deploy(Jar())
alice.use(jar.tip(1_000))
grail.dump((sim, alice, jar), "market.pickle")
"""


@pytest.fixture
def file(tmp_path):
    return tmp_path / "market.pickle"


@pytest.fixture
def sim():
    sim = grail.simulate()
    sim.wallet("alice").issue(1_000, "GOLD")
    return sim


def load_error(path):
    with pytest.raises(InvalidInput) as caught:
        grail.load(path)
    assert caught.value.hint
    return caught.value


def test_a_notebooks_class_runs_in_a_process_that_lacks_it(file):
    subprocess.run([sys.executable, "-c", NOTEBOOK], cwd=file.parent, check=True)
    for sim, alice, jar in (grail.load(str(file)), pickle.loads(file.read_bytes())):
        alice.use(jar.tip(500))
        assert jar.state.tips == 2
        assert alice.simulation is sim


@pytest.mark.parametrize("protocol", range(pickle.HIGHEST_PROTOCOL + 1))
def test_a_plain_pickle_of_each_protocol_loads(file, protocol):
    file.write_bytes(pickle.dumps({"token": grail.SATS}, protocol))
    assert grail.load(file) == {"token": grail.SATS}


def test_a_failed_dump_keeps_the_old_file(sim, file, monkeypatch):
    grail.dump(sim, file)
    with pytest.raises(TypeError):
        grail.dump((sim, threading.Lock()), file)

    def fill_disk(path, data):
        with path.open("wb") as stream:
            stream.write(data[:10])
        raise OSError(28, os.strerror(28))

    monkeypatch.setattr(Path, "write_bytes", fill_disk)
    with pytest.raises(InvalidInput, match=os.strerror(28)):
        grail.dump("something else", file)
    assert grail.load(file).wallet("alice").balance("GOLD") == 1_000
    assert list(file.parent.iterdir()) == [file]


def test_a_wrong_path_is_named(sim, file):
    assert str(file) in str(load_error(file))
    assert str(file.parent) in str(load_error(file.parent))
    assert "bytes" in str(load_error(pickle.dumps(sim)))
    with pytest.raises(InvalidInput, match="missing"):
        grail.dump(sim, file.parent / "missing" / file.name)
    with pytest.raises(InvalidInput, match="Simulation"):
        grail.dump(file, sim)


def test_a_file_that_is_cut_anywhere_is_reported_as_truncated(sim, file):
    grail.dump(sim, file)
    data = file.read_bytes()
    for size in (*range(12), *range(12, len(data), len(data) // 20), len(data) - 1):
        file.write_bytes(data[:size])
        assert f"truncated or corrupt ({size:,} bytes)" in str(load_error(file))


@pytest.mark.parametrize(
    "data",
    [b"import grail\nprint(1)\n", b"close,open\n1,2\n", b'{"a": 1}', gzip.compress(b"N.")],
    ids=["python", "csv", "json", "gzip"],
)
def test_another_kind_of_file_is_not_a_pickle(file, data):
    file.write_bytes(data)
    assert "another kind of file" in str(load_error(file))


@pytest.mark.parametrize("compress", [0, 3])
def test_a_file_in_joblibs_own_format_leads_to_joblib(sim, file, compress):
    joblib.dump((sim, np.arange(5)), file, compress=compress)
    assert "joblib.load" in load_error(file).hint


@pytest.mark.parametrize("module", ["__main__", "lost_module", "grail.lost_module"])
def test_a_class_that_cannot_be_imported_is_named(file, module):
    file.write_bytes(f"c{module}\nLostApp\n.".encode())
    assert f"{module}.LostApp" in str(load_error(file))


def test_a_later_releases_file_is_rejected_whatever_it_starts_with(file, monkeypatch):
    later_version = pickles.VERSION + 1
    with monkeypatch.context() as patch:
        patch.setattr(pickles, "VERSION", later_version)
        grail.dump([1, 2, 3], file)
    assert f"version {later_version}" in str(load_error(file))


def test_a_changed_bit_never_changes_the_value(sim, file):
    grail.dump(sim, file)
    data = file.read_bytes()
    for position in (*range(16, 60), *range(60, len(data), 37)):
        file.write_bytes(data[:position] + bytes([data[position] ^ 4]) + data[position + 1 :])
        assert "corrupt" in str(load_error(file))
