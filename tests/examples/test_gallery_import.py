"""An app that is imported from the package means what a copy of its file means."""

import subprocess
import sys

import treasury
from gallery import NAMES

from grail.contract.pipeline.pooled_compiler import describe
from grail.examples.apps import treasury as packaged


def test_an_imported_app_has_the_id_of_its_copy():
    assert packaged.Treasury is not treasury.Treasury
    assert describe(packaged.Treasury).compiled.vk == describe(treasury.Treasury).compiled.vk


def test_each_app_is_imported_from_the_package_without_the_gallerys_folder(tmp_path):
    """It takes a new process, because the tests have that folder on their path."""
    assert "pool_fund" in NAMES
    program = "\n".join(f"import grail.examples.apps.{name}" for name in NAMES)
    subprocess.run([sys.executable, "-E", "-c", program], cwd=tmp_path, check=True)
