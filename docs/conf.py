"""How the site is made of the pages: `make docs` builds it, the decision 0080 says why so.

The source folder is the repository itself, so that a page's relative links are the same here as
where the repository is read. What only the site needs (the tree of contents, the reference) is
added while a page is read; the pages stay plain Markdown.
"""

from __future__ import annotations

import gc
import sys
from importlib import import_module
from importlib.metadata import version as version_of
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
sys.path.append(str(ROOT / "docs" / "extensions"))

# jsonschema, which reads notebooks, would load this package for three seconds, and then not use it.
sys.modules.setdefault("rfc3987_syntax", None)

# Sphinx keeps all pages' trees, and copies parts of them for each sidebar. With Python's default
# thresholds, the garbage collector takes a third of the build's time.
gc.set_threshold(50_000, 20, 50)

project = "Grail Pro"
author = "the authors of Grail Pro"
copyright = "MIT or Apache-2.0, as you like"  # noqa: A001 - Sphinx names it so
version = release = version_of("grail-pro")

extensions = [
    "myst_nb",
    "sphinx.ext.autodoc",
    "sphinx.ext.napoleon",
    "contents",
    "docstrings",
    "llms_txt",
    "source_pages",
]
root_doc = "docs/index"
include_patterns = ["*.md", "docs/**.md", "examples/**.md", "notebooks/**.ipynb"]
exclude_patterns = [".*", "build", "sdk", "tests"]  # or Sphinx searches them for seconds

# A reference to a name that docs/reference lists must lead somewhere. Other names, ours or not,
# have no place here.
_LISTED = "|".join(map(".".join, import_module("contents").listed()))
nitpicky = True
nitpick_ignore_regex = [(r"py:.*", rf"(?!({_LISTED})$).*")]

myst_enable_extensions = ["html_image"]  # the README's picture has a width
myst_heading_anchors = 4
myst_links_external_new_tab = False
nb_execution_mode = "off"

autodoc_default_options = {"members": True, "member-order": "bysource", "show-inheritance": True}
autodoc_typehints_format = "short"
autodoc_use_type_comments = False  # there are none, and the search for them takes time
python_use_unqualified_type_names = True
default_role = "literal"

suppress_warnings = ["ref.python"]  # a short name that several modules have leads to one of them

templates_path = ["templates"]
html_theme = "furo"
html_title = "Grail Pro"
html_static_path = ["static"]
html_css_files = ["site.css"]
html_additional_pages = {"index": "start.html"}
html_copy_source = False
html_show_sourcelink = False
pygments_style = "friendly"
pygments_dark_style = "native"

linkcheck_timeout = 20
linkcheck_retries = 2
