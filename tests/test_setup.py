"""`.ci/setup` and the Makefile on stand-in machines, whose tools log their calls and install nothing."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[1]
PLAIN_TOOLS = "bash sh env make cat grep sed dirname uname mkdir rm rmdir cp touch"
OWN_VENV = "created-by = .ci/setup\n"
MIRROR = "https://mirror.invalid/simple"

PYTHON = f"""
case "$*" in
    .ci/private_uv.py*) exec {sys.executable} -IS "$@" ;;
    --version) echo "Python $version.0" ;;
    *"version_info < "*) [ "${{version#3.}}" -ge 13 ] ;;
    *cache_tag*) echo "$version" ;;
    *ensurepip*) [ -z "$NO_ENSUREPIP" ] ;;
    *-venv*) echo "python$version-venv" ;;
    "-m venv .tools") echo download >>log; mkdir -p .tools/bin; cp "$0" .tools/bin/python ;;
    *"pip "*config*) [ -z "$PIP_MIRROR" ] || echo "global.index-url='$PIP_MIRROR'" ;;
    *"pip "*install*) echo "pip index=$PIP_INDEX_URL" >>log; cp uv .tools/bin ;;
    *build_rust*) echo "build library=$CRATE_LIBRARY" >>log; eval "$DURING_BUILD"; touch "${{CRATE_LIBRARY:-log}}" ;;
    *) echo "python $* library=$CRATE_LIBRARY" >>log ;;
esac
"""
UV = """
[ "$1" != --version ] || exec sed -n 's/ .*//p' .ci/uv.txt
echo "uv $*" $(env | grep ^UV_) >>log
case "$*" in
    venv*) mkdir .venv .venv/bin && cp "$4" .venv/bin/python ;;
    *--editable*--check* | *--check*--editable*) exit 1 ;;  # like uv, which rebuilds such a folder
    *--check*) [ -n "$IS_INSTALLED" ] ;;
esac
"""
DEBIAN = {
    "id": "echo 0",
    "dpkg-query": '[[ " $MISSING " = *" $4 "* ]] || echo install ok installed',
    "apt-get": 'echo "apt-get $*" >>log',
    "sleep": "",
    "c++": "",
    "cargo": "echo cargo 1.100.0",
    "rustc": "echo rustc 1.100.0",
}
WITHOUT_APT = {"dpkg-query": None, "apt-get": None}


def python(version):
    return f"version={version}\n{PYTHON}"


class Machine:
    def __init__(self, folder):
        self.folder = folder
        shutil.copytree(ROOT / ".ci", folder / ".ci")
        shutil.copy(ROOT / "Makefile", folder)
        shutil.copy(ROOT / ".python-version", folder)
        self.write_script("uv", UV)
        self.write_script(".ci/crate-cache", "exit 1")
        self.install(DEBIAN | {"python3": python("3.13")})
        for tool in PLAIN_TOOLS.split():
            (folder / "bin" / tool).symlink_to(shutil.which(tool))

    def write(self, name, text):
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)  # it may be a link to a real tool
        path.write_text(text)
        return path

    def write_script(self, name, body):
        self.write(name, f"#!{shutil.which('bash')}\n{body}\n").chmod(0o700)

    def install(self, tools):
        for name, body in tools.items():
            if body is None:
                (self.folder / "bin" / name).unlink()
            else:
                self.write_script(f"bin/{name}", body)

    def create_venv(self, version, settings=""):
        self.write_script(".venv/bin/python", python(version))
        self.write(".venv/pyvenv.cfg", settings)
        return self.write(".venv/my_package.py", "")

    def run(self, command, *, fails=False, **variables):
        """Return the command's messages. `self.log` then has the calls of the tools."""
        log = self.write("log", "")
        env = {"PATH": str(self.folder / "bin"), "HOME": str(self.folder), "UV_PYTHON": "python3"}
        env["XDG_CONFIG_DIRS"] = str(self.folder / "etc")
        result = subprocess.run(
            command.split(),
            cwd=self.folder,
            env=env | variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        assert bool(result.returncode) == fails, result.stderr
        self.log = log.read_text()
        return result.stderr

    def calls(self, text):
        return [line for line in self.log.splitlines() if text in line]


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


@pytest.mark.parametrize(
    ("tools", "facts"),
    [
        ({"cargo": "echo cargo 1.75.0"}, ["1.100", "1.75", "rustup.rs"]),
        ({"rustc": "echo rustc 1.63.0"}, ["1.100", "1.63"]),
        ({"cargo": None}, ["1.100", "rustup.rs"]),
        ({"cargo": "exit 1", "rustup": ""}, ["rustup default stable"]),
        ({"cargo": "echo cargo 1.75.0", "../.cargo/bin/rustup": ""}, ["export PATH="]),
        ({"python3": python("3.12")}, ["3.13", "3.12", "uv python install"]),
        ({"python3": python("3.10"), "apt-cache": "echo Version: 3.13.0~rc1-1"}, ["pyenv"]),
        ({"python3": None, "apt-cache": '[ $2 = python3.13-venv ] && echo "Version: 3.13.5-2"'}, ["install -y python3.13-venv"]),
        ({**WITHOUT_APT, "python3": python("3.9"), "dnf": ""}, ["dnf install python3.14"]),
        ({**WITHOUT_APT, "c++": None, "dnf": ""}, ["dnf install gcc-c++"]),
        ({**WITHOUT_APT, "c++": "exit 1", "uname": "echo Darwin"}, ["xcode-select"]),
        ({**WITHOUT_APT, "c++": None, "cargo": None, "python3": None}, ["3.13", "1.100", "C++"]),
    ],
)  # fmt: skip
def test_a_missing_or_old_tool_stops_the_setup_before_any_download(machine, tools, facts):
    machine.install(tools)
    messages = machine.run(".ci/setup quick", fails=True, MISSING="python3-dev")
    assert [fact for fact in facts if fact not in messages] == []
    assert machine.log == ""


def test_a_python_without_ensurepip_names_its_own_package(machine):
    machine.install({"python3.14": python("3.14")})
    messages = machine.run(".ci/setup demo", fails=True, NO_ENSUREPIP="1", UV_PYTHON="3.14")
    assert "python3.14-venv" in messages
    assert machine.log == ""


def test_the_python_of_the_version_file_goes_before_newer_and_older_ones(machine):
    machine.write(".python-version", "3.14\n")
    machine.install({f"python{version}": python(version) for version in ("3.13", "3.14", "3.15")})
    machine.run(".ci/setup quick", UV_PYTHON="")
    [call] = machine.calls("uv venv")
    assert "bin/python3.14" in call


def test_apt_may_be_busy_and_have_a_broken_source(machine):
    apt = """
    [ -e "waited-$2" ] || { touch "waited-$2"; echo "E: Could not get lock" >&2; exit 100; }
    echo "apt-get $*" >>log
    [ "$2" != update ] || { echo "E: The repository has no Release file" >&2; exit 100; }
    """
    machine.install({"apt-get": apt})
    machine.run(".ci/setup servers", MISSING="nginx")
    assert [call.split()[-1] for call in machine.calls("apt-get")] == ["update", "nginx"]


def test_a_failure_of_apt_is_shown_and_not_repeated(machine):
    machine.install({"apt-get": 'echo "apt-get $*" >>log; echo "E: Unable to locate"; exit 100'})
    assert "Unable to locate" in machine.run(".ci/setup servers", fails=True, MISSING="nginx")
    assert len(machine.calls("install")) == 1


def test_a_user_without_root_needs_no_debian_package_if_the_tools_work(machine):
    machine.install({"id": "echo 1000"})
    machine.run(".ci/setup demo", MISSING="g++ python3-dev")
    machine.install({"c++": None})
    assert "apt-get install -y g++" in machine.run(".ci/setup demo", fails=True, MISSING="g++")


@pytest.mark.parametrize("target", ["demo-devnet", "setup", "docs", "eif"])
def test_a_users_target_installs_no_server(machine, target):
    machine.run(f"make {target}", MISSING="nginx postgresql bubblewrap")
    installed = [call.split()[-1] for call in machine.calls("--no-install-recommends")]
    assert installed == ([] if target == "docs" else ["bubblewrap"])
    assert bool(machine.calls("bitcoind_binary")) == (target != "docs")
    assert bool(machine.calls("--no-default-groups")) == (target in {"demo-devnet", "eif"})


@pytest.mark.parametrize(
    ("command", "variables"), [("make core", {}), (".ci/setup", {"REQUIRE": "setup,chromium"})]
)
def test_the_slow_tests_get_their_servers(machine, command, variables):
    machine.run(command, MISSING="nginx postgresql", **variables)
    assert machine.calls("nginx postgresql")


def test_the_users_environment_keeps_its_python_and_its_packages(machine):
    package = machine.create_venv("3.13")
    machine.run(".ci/setup quick", UV_PYTHON="")
    assert package.exists()
    assert machine.calls("pip install")
    assert not machine.calls("--exact")


@pytest.mark.parametrize("version", ["3.10", "3.14"])
def test_an_environment_that_does_not_fit_is_replaced_only_if_the_setup_made_it(machine, version):
    package = machine.create_venv(version)
    assert "mv .venv" in machine.run(".ci/setup quick", fails=True)
    assert package.exists()
    assert machine.log == ""
    machine.create_venv(version, OWN_VENV)
    machine.run(".ci/setup quick")
    assert not package.exists()
    assert (machine.folder / ".venv/pyvenv.cfg").read_text() == OWN_VENV
    assert machine.calls("--exact")


def test_uv_gets_only_the_users_settings_for_downloads(machine):
    machine.write(".config/uv/uv.toml", 'exclude-newer = "7 days"\nsystem-certs = true\n')
    machine.run(".ci/setup demo", UV_PRERELEASE="allow", UV_HTTP_TIMEOUT="90")
    calls = machine.calls("uv ")
    assert len(calls) > 3
    for call in calls:
        assert {"UV_NO_CONFIG=true", "UV_SYSTEM_CERTS=true", "UV_HTTP_TIMEOUT=90"} <= {
            *call.split()
        }
        assert "UV_PRERELEASE" not in call


@pytest.mark.parametrize(
    ("settings", "variables", "for_uv", "for_pip"),
    [
        ("", {"UV_DEFAULT_INDEX": MIRROR}, MIRROR, MIRROR),
        ("", {"PIP_MIRROR": MIRROR}, MIRROR, ""),
        (f'index-url = "{MIRROR}"', {}, MIRROR, MIRROR),
        (f'index = [{{url = "https://other.invalid"}}, {{name = "work", url = "{MIRROR}", default = true}}]', {}, f"work={MIRROR}", MIRROR),
    ],
)  # fmt: skip
def test_a_mirror_serves_the_downloads_and_does_not_outdate_the_lock_file(
    machine, settings, variables, for_uv, for_pip
):
    machine.write(".config/uv/uv.toml", settings)
    machine.run(".ci/setup demo", **variables)
    assert machine.calls("pip index=") == [f"pip index={for_pip}"]
    [download] = machine.calls("UV_DEFAULT_INDEX")
    assert {"--require-hashes", f"UV_DEFAULT_INDEX={for_uv}"} <= {*download.split()}


@pytest.fixture
def library(machine):
    """The cached crate. Its folder changes when the file `edited` appears."""
    script = 'folder=$HOME/cache; [ ! -e edited ] || folder+=2; mkdir -p "$folder"; echo "$folder"'
    machine.write_script(".ci/crate-cache", script)
    return machine.folder / "cache/library"


def test_make_setup_fills_the_crates_cache_and_hides_it_from_later_commands(machine, library):
    machine.run("make pages")
    assert library.exists()
    assert machine.calls("page_outputs.py") == ["python tests/scripts/page_outputs.py library="]


def test_a_compiled_checkout_fills_the_cache_once(machine, library):
    (machine.folder / "sdk/native/target").mkdir(parents=True)
    machine.run("make setup", IS_INSTALLED="1")
    assert library.exists()
    machine.run("make setup", IS_INSTALLED="1")
    assert not machine.calls("build library")


def test_a_crate_that_is_edited_during_its_build_is_not_cached(machine, library):
    machine.run(".ci/setup demo", DURING_BUILD="touch edited")
    assert machine.calls(f"build library={library}")
    assert not list(machine.folder.glob("cache*/library"))


def test_a_library_that_the_caller_names_is_not_cached(machine, library):
    machine.run(".ci/setup demo", CRATE_LIBRARY="mine")
    assert machine.calls("build library") == ["build library=mine"]
    assert not library.exists()
