"""Prints the crate's features that the installed Rust can compile, for `cargo --features`."""

import os
import re
import shutil
import subprocess

AVX512_SINCE = (1, 89)


def features() -> list[str]:
    """The features for this machine's `rustc`. They do not depend on the processor."""
    rustc = shutil.which(os.environ.get("RUSTC", "rustc"))
    if rustc is None:  # the build says what is missing
        return []
    said = subprocess.run([rustc, "--version"], capture_output=True, text=True, check=False).stdout
    version = re.match(r"rustc (\d+)\.(\d+)", said)
    return ["avx512"] if version and tuple(map(int, version.groups())) >= AVX512_SINCE else []


if __name__ == "__main__":
    print(",".join(features()))
