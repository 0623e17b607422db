"""Correct programs give no warning. Every new warning must pass this corpus.

If a warning meets one of them, make its check narrower; do not filter it here. No other test runs
these stories in a simulation. The project's own notebooks belong to the corpus too, but each needs
a network: `test_notebooks.py` runs them once under nbclient, and rejects any output on stderr.
"""

import importlib
import pkgutil
from functools import partial

import first_drafts
import gallery
import pytest
from harness.rotation import rotate
from reference_models.lockstep import story
from sample_apps.correct_programs import NOTEBOOKS, PROGRAMS

import grail

DRAFTS = [each.name for each in pkgutil.iter_modules(first_drafts.__path__)]


def run_gallery_app(name):
    app = story(name, sim := grail.simulate(automine=False))
    assert len(app.history().to_frame()) == len(app.history()) > 1  # its deploy, and more
    return sim


def run_first_draft(name):
    importlib.import_module(f"first_drafts.{name}").story(sim := grail.simulate())
    return sim  # the story has the assertions


def run_program(program):
    program(sim := grail.simulate())
    return sim


def run_and_compile(run, program):
    run(program).check()


def run_notebook(cells):
    import nbformat  # it takes seconds to load
    from nbclient import NotebookClient

    strict = "import warnings\nwarnings.simplefilter('error', UserWarning)"
    book = nbformat.v4.new_notebook(cells=[*map(nbformat.v4.new_code_cell, [strict, *cells])])
    NotebookClient(book, kernel_name="python3", timeout=300, startup_timeout=300).execute()
    outputs = (output for cell in book.cells for output in cell.outputs)
    assert not [output.text for output in outputs if output.get("name") == "stderr"]


def iter_corpus():
    nightly = pytest.mark.nightly
    for name in gallery.NAMES:
        yield pytest.param(partial(run_gallery_app, name), id=f"gallery/{name}")
        # In CI, the gallery's own tests compile these, also with warnings as errors.
        run = partial(run_and_compile, run_gallery_app, name)
        yield pytest.param(run, id=f"gallery/{name}, compiled", marks=nightly)
    quick_drafts = [name for name in DRAFTS if name not in first_drafts.SLOW_TO_COMPILE]
    rotation_marks = {case.values[0]: case.marks for case in rotate(quick_drafts)}
    for name in DRAFTS:
        yield pytest.param(partial(run_first_draft, name), id=f"draft/{name}")
        run = partial(run_and_compile, run_first_draft, name)
        marks = rotation_marks.get(name, nightly)
        yield pytest.param(run, id=f"draft/{name}, compiled", marks=marks)
    for program in PROGRAMS:
        run = partial(run_and_compile, run_program, program)
        yield pytest.param(run, id=program.__name__)
    for name, cells in NOTEBOOKS.items():
        yield pytest.param(partial(run_notebook, cells), id=name, marks=pytest.mark.docs)


@pytest.mark.slow
@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("run", list(iter_corpus()))
def test_a_correct_program_gives_no_warning(run):
    run()
