"""An app that is imported from the package means what a copy of its file means."""

import treasury

from grail.contract.pipeline.pooled_compiler import describe
from grail.examples.apps import treasury as packaged


def test_an_imported_app_has_the_id_of_its_copy():
    assert packaged.Treasury is not treasury.Treasury
    assert describe(packaged.Treasury).compiled.vk == describe(treasury.Treasury).compiled.vk
