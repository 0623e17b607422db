"""Builds the Rust crate with the features that the installed Rust allows. See pyproject.toml."""

from runpy import run_path

from setuptools import setup
from setuptools_rust import RustExtension

crate = RustExtension(
    "grail._native",
    "sdk/native/Cargo.toml",
    features=run_path("sdk/native/features.py")["features"](),
    args=["--locked"],
    debug=False,
)
setup(rust_extensions=[crate])
