"""A machine on AWS: its first boot, a reboot, and what it refuses. `aws_world` has the stand-ins."""

from __future__ import annotations

import json
import re
import shlex
import shutil
import time
from urllib.parse import parse_qs, urlsplit

import httpx
import pytest
import typer
from fakes.aws_world import KEY, ROOT, STORE, ZONE, Machine

from grail.errors import InvalidInput, Unavailable
from grail.node import node
from grail_enclave.nitro import CALLS, FRAMES
from grail_enclave.system.sockets import Vsock, address
from grail_host import aws_machine
from grail_host.runtime.settings import read_settings
from grail_operator.cli import verbs
from grail_operator.folder import OperatorFolder

UNITS = {"grail-node.service", "grail-host.service", "grail-enclave.service", "grail-check.timer"}
FIRST_BOOT = "bash /cloud/user-data; cat /run/active"
REBOOT = "systemctl boot; cat /run/active"


@pytest.fixture(scope="module")
def booted(tmp_path_factory):
    machine = Machine(tmp_path_factory.mktemp("machine"))
    done = machine.run(FIRST_BOOT)
    assert set(done.stdout.split()) >= UNITS, done.stderr
    return machine


@pytest.fixture
def machine(booted, tmp_path):
    """A copy of a machine after its first boot."""
    copy = Machine(tmp_path)
    for name in ("etc", "var", "opt"):
        shutil.rmtree(tmp_path / name)
        shutil.copytree(booted.folder / name, tmp_path / name, symlinks=True)
    return copy


def settings_of(machine):
    """The machine's settings, laid over the least that a host needs, as the host reads them."""
    given = json.loads((machine.state / "nitro.json").read_text())
    path = machine.folder / "host.json"
    path.write_text(json.dumps({"token": "t" * 32, "configuration": "unused", **given}))
    return read_settings(path)


def test_the_host_accepts_the_settings_of_a_first_boot(booted):
    settings = settings_of(booted)
    assert (settings.zone, settings.port, settings.key.arn) == (ZONE, 443, KEY)
    assert settings.key.server == "kms.eu-west-1.amazonaws.com:443"
    assert address(settings.socket) == Vsock(16, FRAMES)
    assert address(settings.calls) == Vsock(16, CALLS)
    store = urlsplit(settings.store)
    options = {name: value for name, (value,) in parse_qs(store.query).items()}
    assert (store.hostname, store.password, options["sslmode"]) == (STORE, None, "verify-full")
    for path in (options["passfile"], options["sslrootcert"], settings.key.credentials):
        assert (booted.folder / path[1:]).stat().st_size
    unit = (booted.folder / "etc/systemd/system/grail-node.service").read_text().split()
    port = urlsplit(settings.node.url).port
    assert {"-txindex=1", f"-rpcport={port}", f"-rpccookiefile={settings.node.cookie}"} <= {*unit}


def parsed(command):
    """The arguments of a line with `grail operator`, as the real command reads them."""
    verb, *words = shlex.split(re.split("grail[ -]operator ", command)[1].partition(">")[0])
    return typer.main.get_command(verbs).commands[verb].make_context(verb, words).params


def test_the_hosts_unit_runs_the_operator_of_the_bucket(booted):
    unit = (booted.folder / "etc/systemd/system/grail-host.service").read_text()
    given = parsed(re.search(".*grail operator .*", unit)[0])
    assert str(given["settings"]) == str(aws_machine.SETTINGS)
    folder = OperatorFolder.open(booted.folder / str(given["home"])[1:])
    assert (
        folder.read_card_key().public == OperatorFolder.open(booted.bucket / "home").read_card().key
    )


def test_the_pages_commands_exist():
    page = (ROOT / "docs/how-to/aws-nitro.md").read_text().replace("\\\n", "")
    lines = re.findall(r"^ +(?:sudo )?(grail[ -]operator .*?)(?: +#.*)?$", page, re.MULTILINE)
    assert len([parsed(line) for line in lines]) >= 6


def test_D8_only_the_hosts_user_can_read_secrets(booted):
    assert (booted.state / "home/card.key").exists()
    assert [path for path in booted.state.rglob("*") if path.stat().st_mode & 0o077] == []
    assert list((booted.folder / "opt").rglob("card.key")) == []


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="no systemd here")
def test_systemd_accepts_the_units(booted):
    done = booted.run("systemd-analyze verify --man=no /etc/systemd/system/grail-*")
    assert (done.returncode, done.stdout + done.stderr) == (0, "")


def test_a_reboot_starts_everything_again_with_todays_secrets_and_keys(machine):
    newer = KEY.replace("1234abcd", "0000aaaa")
    (machine.bucket / "kms-keys").write_text(f"\ufeff{newer}\r\n{KEY}\r\n")
    machine.rotate("the-next-week", "second")
    (machine.bucket / "home/settings.json").write_text('{"takeover_after": 9}')
    (machine.bucket / "home/board").write_text("as uploaded")
    (machine.state / "home/board").write_text("newer")
    for program in ("curl", "pip", "dnf"):  # a reboot needs nobody but AWS
        (machine.cloud / "down" / program).touch()
    done = machine.run(f"{REBOOT}; systemctl execute grail-enclave.service")
    assert done.returncode == 0, done.stderr
    assert set(done.stdout.split()) >= UNITS
    assert machine.calls()[-1] == "the enclave ended", "its unit lasts as long as the enclave"
    settings = settings_of(machine)
    assert [key.arn for key in (settings.key, *settings.earlier_keys)] == [newer, KEY]
    assert settings.takeover_after == 9
    assert (machine.state / "home/board").read_text() == "newer"
    assert (machine.state / "home/card").read_text() == (machine.bucket / "home/card").read_text()
    assert (machine.state / "secrets/pgpass").read_text().endswith(":the-next-week\n")
    assert "second" in (machine.state / "secrets/credentials").read_text()


def test_the_allocator_refuses_a_file_without_its_first_line(machine):
    """So the first boot shows that the template writes that line."""
    done = machine.run(f"sed -i 1d /etc/nitro_enclaves/allocator.yaml; {REBOOT}")
    assert done.returncode
    assert "missing memory reservation" in done.stderr


def test_a_machine_starts_nothing_before_its_files_are_there(tmp_path):
    machine = Machine(tmp_path)
    (machine.bucket / "home/charter").unlink()
    done = machine.run(FIRST_BOOT)
    assert "s3://ann-files/home/charter is missing" in done.stderr
    assert done.stdout.split() == ["nitro-enclaves-allocator.service"]
    assert "Restart=on-failure" in (tmp_path / "etc/systemd/system/grail-start.service").read_text()


def test_a_node_with_another_hash_is_not_installed(tmp_path):
    machine = Machine(tmp_path, NodeSha256="00" * 32)
    done = machine.run(FIRST_BOOT)
    assert "did NOT match" in done.stderr
    assert not UNITS & set(done.stdout.split())
    assert list((tmp_path / "opt").rglob("bitcoind")) == []


def test_a_machine_with_the_url_of_a_node_runs_none(tmp_path):
    machine = Machine(tmp_path, NodeUrl="http://10.0.0.7:38332")
    (machine.bucket / "home/node.cookie").write_text("ann:secret")
    done = machine.run(FIRST_BOOT)
    assert UNITS - set(done.stdout.split()) == {"grail-node.service"}, done.stderr
    found = settings_of(machine).node
    assert found.url == "http://10.0.0.7:38332"
    assert (tmp_path / found.cookie[1:]).read_text() == "ann:secret"


# The steps by themselves.


@pytest.fixture
def steps(tmp_path, monkeypatch):
    """The module's world: a node's and the tools' answers, which a test changes, and the calls."""
    world = {
        "getblockchaininfo": {
            "chain": "signet",
            "blocks": 7,
            "headers": 9,
            "initialblockdownload": False,
            "bestblockhash": "00" * 32,
            "chainwork": "01",
            "mediantime": 1,
        },
        "getindexinfo": {"txindex": {"synced": True, "best_block_height": 7}},
        "configure": '{"SessionToken": "new"}',
        "secretsmanager": '{"password": "new"}',
        "show": "ActiveState=active\nActiveEnterTimestampMonotonic=-100000000\n",
        "cloudwatch": "",
        "calls": [],
    }

    def tool(*command):
        world["calls"].append(command)
        if isinstance(world[command[1]], Exception):
            raise world[command[1]]
        return world[command[1]]

    def answer(request):
        asked = json.loads(request.content)
        result = {"jsonrpc": "2.0", "id": asked["id"], "result": world[asked["method"]]}
        return httpx.Response(200, json=result)

    real, cookie = node.Node, tmp_path / "cookie"
    cookie.write_text("a:b")
    cookie.chmod(0o600)
    transport = httpx.MockTransport(answer)
    monkeypatch.setattr(node, "Node", lambda *a, **k: real(*a, **k, transport=transport))
    monkeypatch.setattr(aws_machine, "_run_command", tool)
    for name in ("SETTINGS", "CREDENTIALS", "PASSFILE"):
        monkeypatch.setattr(aws_machine, name, tmp_path / name)
    monkeypatch.setenv("GRAIL_STACK", "ann")
    monkeypatch.setenv("GRAIL_PASSWORD", "arn")
    given = {"url": "http://127.0.0.1:1", "cookie": str(cookie)}
    aws_machine.SETTINGS.write_text(json.dumps({"node": given, "store": str(tmp_path / "store")}))
    return world


def reported(steps):
    last = steps["calls"][-1]
    return last[last.index("--value") + 1]


def test_a_check_renews_the_secrets_and_reports_a_ready_machine(steps):
    aws_machine.report_readiness()
    assert reported(steps) == "1"
    assert aws_machine.PASSFILE.read_text() == "*:*:grail:grail:new\n"
    assert json.loads(aws_machine.CREDENTIALS.read_text()) == {"SessionToken": "new"}


@pytest.mark.parametrize(
    ("asked", "answer", "named"),
    [
        ("show", "ActiveState=activating\nActiveEnterTimestampMonotonic=0\n", "activating"),
        ("show", "ActiveState=active\nActiveEnterTimestampMonotonic={now}\n", "started"),
        ("getindexinfo", {}, "-txindex"),
        ("getindexinfo", {"txindex": {"synced": False, "best_block_height": 3}}, "3 blocks"),
        ("configure", Unavailable("no credentials found"), "no credentials"),
        ("secretsmanager", "swordfish", "secret"),
    ],
)
def test_a_machine_that_could_not_take_over_says_so(steps, asked, answer, named):
    now = int(time.monotonic() * 1e6)
    steps[asked] = answer.format(now=now) if isinstance(answer, str) else answer
    with pytest.raises(Unavailable, match=named) as caught:
        aws_machine.report_readiness()
    assert reported(steps) == "0"
    assert "swordfish" not in str(caught.value)


def test_K8_a_new_machines_host_starts_only_when_its_node_has_the_chain(steps, monkeypatch):
    chain, events = steps["getblockchaininfo"], []
    chain["initialblockdownload"] = True

    def catch_up(_seconds):
        events.append("waited")
        chain["initialblockdownload"] = False

    monkeypatch.setattr(aws_machine.time, "sleep", catch_up)
    monkeypatch.setattr(aws_machine.os, "execv", lambda _, command: events.append(command))
    aws_machine.exec_after_node_sync(["grail", "operator", "run"])
    assert events == ["waited", ["grail", "operator", "run"]]


def test_a_zone_that_is_not_available_is_no_zone(steps):
    steps["--quiet"] = "not available\n"
    with pytest.raises(Unavailable, match="ec2-metadata"):
        aws_machine.configure_machine()


@pytest.mark.parametrize("text", ["", "alias/grail", f"{KEY},{KEY}"])
def test_a_list_of_keys_has_only_arns(text):
    with pytest.raises(InvalidInput, match="kms-keys"):
        aws_machine.parse_key_arns(text)
