"""Runs the checkout's own uv, with only those of the user's settings that concern downloads.

    python .ci/private_uv.py ARGUMENT...           runs uv
    python .ci/private_uv.py --mirror ARGUMENT...  runs uv with the user's mirror of PyPI, if any
    python .ci/private_uv.py --fetch               installs uv, with the pip in .tools

Other settings, such as `exclude-newer`, would make uv reject uv.lock. So would the mirror itself.
"""

import ast
import os
import re
import subprocess
import sys
import tomllib
from collections.abc import Mapping
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
UV = str(ROOT / ".tools/bin/uv")
PIP = [str(ROOT / ".tools/bin/python"), "-m", "pip", "--disable-pip-version-check"]

KEPT_SETTINGS = {
    "allow-insecure-host": "UV_INSECURE_HOST",
    "cache-dir": "UV_CACHE_DIR",
    "concurrent-downloads": "UV_CONCURRENT_DOWNLOADS",
    "http-proxy": "HTTP_PROXY",
    "https-proxy": "HTTPS_PROXY",
    "keyring-provider": "UV_KEYRING_PROVIDER",
    "link-mode": "UV_LINK_MODE",
    "native-tls": "UV_NATIVE_TLS",
    "no-cache": "UV_NO_CACHE",
    "no-proxy": "NO_PROXY",
    "offline": "UV_OFFLINE",
    "system-certs": "UV_SYSTEM_CERTS",
}
"""The keys of uv.toml that apply, each with its environment variable."""

KEPT_VARIABLES = re.compile(r"UV_(HTTP_\w+|INDEX_\w+_(USERNAME|PASSWORD)|CREDENTIALS_DIR)")
"""The variables that apply, and have no key in uv.toml."""


def read_settings(environ: Mapping[str, str]) -> list[dict[str, Any]]:
    """Return the contents of the user's uv.toml files, in order of precedence."""
    user_folder = environ.get("XDG_CONFIG_HOME") or Path.home() / ".config"
    system_folders = (environ.get("XDG_CONFIG_DIRS") or "/etc/xdg").split(":")
    paths = [Path(folder, "uv/uv.toml") for folder in (user_folder, *system_folders, "/etc")]
    if environ.get("UV_CONFIG_FILE"):
        paths = [Path(environ["UV_CONFIG_FILE"])]
    files = []
    for path in paths:
        try:
            files.append(tomllib.loads(path.read_text("utf-8")))
        except (FileNotFoundError, NotADirectoryError):
            continue
        except (OSError, ValueError) as exc:
            sys.stderr.write(f"setup: ignoring {path}: {exc}\n")
    return files


def build_environment(environ: Mapping[str, str], files: list[dict[str, Any]]) -> dict[str, str]:
    """Return the variables for uv: the user's, without uv's settings that do not apply."""
    variables = {"UV_NO_CONFIG": "true", "UV_PYTHON_DOWNLOADS": "never"}
    for settings in files:
        for key in settings.keys() & KEPT_SETTINGS:
            variables.setdefault(KEPT_SETTINGS[key], format_setting(key, settings[key]))
    for name, value in environ.items():
        is_kept = name in KEPT_SETTINGS.values() or KEPT_VARIABLES.fullmatch(name)
        if is_kept or not name.startswith("UV_"):
            variables[name] = value
    return variables


def format_setting(key: str, value: object) -> str:
    """Return a value of uv.toml as its environment variable has it."""
    if isinstance(value, list):
        return ("," if key == "no-proxy" else " ").join(map(str, value))
    return str(value).lower() if isinstance(value, bool) else str(value)


def find_uv_mirror(environ: Mapping[str, str], files: list[dict[str, Any]]) -> str | None:
    """Return the index that replaces PyPI for the user's uv, as `URL` or `NAME=URL`."""
    mirrors = [environ.get("UV_DEFAULT_INDEX"), environ.get("UV_INDEX_URL")]
    for settings in files:
        # uv finds an index's credentials by its name.
        mirrors += [
            f"{index['name']}={index['url']}" if "name" in index else index["url"]
            for index in settings.get("index", ())
            if index.get("default")
        ]
        mirrors += [settings.get("index-url"), settings.get("pip", {}).get("index-url")]
    return next(filter(None, mirrors), None)


def find_pip_mirror() -> str | None:
    """Return the index that replaces PyPI for the user's pip."""
    if not Path(PIP[0]).exists():  # its Python was uninstalled
        return None
    listing = subprocess.run([*PIP, "config", "list"], capture_output=True, text=True, check=False)
    urls = dict(re.findall(r"^(\S+)\.index-url=(.*)", listing.stdout, re.MULTILINE))
    url = urls.get(":env:") or urls.get("install") or urls.get("global")
    return ast.literal_eval(url) if url else None


def main(arguments: list[str]) -> None:
    """Replace this process with pip or uv."""
    files = read_settings(os.environ)
    variables = build_environment(os.environ, files)
    uv_mirror = find_uv_mirror(os.environ, files)
    # A mirror's URL may contain a password, so it is not passed as an argument.
    if arguments == ["--fetch"]:
        if uv_mirror and not find_pip_mirror():
            variables["PIP_INDEX_URL"] = re.sub(r"^[\w.-]+=", "", uv_mirror)
        command = [*PIP, "install", "--quiet", "--no-user", "--require-hashes"]
        command += ["--requirement", str(ROOT / ".ci/uv.txt")]
    elif arguments[:1] == ["--mirror"]:
        if mirror := uv_mirror or find_pip_mirror():
            variables["UV_DEFAULT_INDEX"] = mirror
        command = [UV, *arguments[1:]]
    else:
        command = [UV, *arguments]
    os.execve(command[0], command, variables)  # noqa: S606


if __name__ == "__main__":
    main(sys.argv[1:])
