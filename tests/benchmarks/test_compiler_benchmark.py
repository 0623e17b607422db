"""The circuits of the compiler's benchmark compute what their names say."""

import sys
from pathlib import Path

import pytest

sys.path.append(str(Path(__file__).resolve().parents[2] / "benchmarks"))

from compiler import check, write


@pytest.mark.parametrize(
    "name", ["merkle_32", pytest.param("sha256_512", marks=pytest.mark.nightly)]
)
def test_the_written_circuit_has_the_result_of_a_reference(name, tmp_path):
    write(name, tmp_path)
    check(name, tmp_path)
