"""A proving key of another protocol is rejected by that protocol's name."""

import struct

import pytest

from grail.errors import CeremonyInvalid, DecodeError
from grail.zk.phase2 import read_contributions
from grail.zk.snarkjs import Zkey


@pytest.mark.parametrize(("number", "name", "last"), [(2, "PLONK", 14), (10, "FFLONK", 17)])
def test_the_error_names_both_protocols(tmp_path, number, name, last):
    sections = [struct.pack("<IQI", 1, 4, number)]
    sections += [struct.pack("<IQ", kind, 0) for kind in range(2, last + 1)]
    raw = b"zkey" + struct.pack("<II", 1, last) + b"".join(sections)
    (file := tmp_path / "circuit.zkey").write_bytes(raw)
    for source in (raw, file):
        with pytest.raises(DecodeError, match=f" {name}.*Groth16"):
            Zkey(source)
    with pytest.raises(CeremonyInvalid, match=f" {name}.*Groth16"):
        read_contributions(raw)
