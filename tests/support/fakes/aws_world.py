"""A machine of enclave/aws/operator.yaml: its real user data and `start`, among stand-ins.

The machine is a sandbox without a route, whose PATH begins with `aws_stand_ins.sh`. Its disk is a
folder. Each `Machine.run` gets an empty /run and ends all processes, as a reboot does.
"""

from __future__ import annotations

import asyncio
import hashlib
import io
import json
import re
import shutil
import subprocess
import sys
import tarfile
from functools import cache
from pathlib import Path

import pytest
import yaml
from harness.skips import lacks

from grail_devnet.image.eif_writer import encode_eif
from grail_operator import initialization
from grail_operator.folder import OperatorFolder

ROOT = Path(__file__).resolve().parents[3]
AWS = ROOT / "enclave" / "aws"
STAND_INS = Path(__file__).with_name("aws_stand_ins.sh")

ACCOUNT, BUILD, ZONE = "111122223333", "ab" * 48, "eu-west-1b"
KEY = f"arn:aws:kms:eu-west-1:{ACCOUNT}:key/1234abcd-12ab-34cd-56ef-1234567890ab"
STORE = "store.example.org"
SECRET = f"arn:aws:secretsmanager:eu-west-1:{ACCOUNT}:secret:rds!db-0a1b-Zx9"
PASSWORD = r"a:b\c#d$e?f[g]*"
STACK = {
    "AWS::AccountId": ACCOUNT,
    "AWS::Partition": "aws",
    "AWS::Region": "eu-west-1",
    "AWS::StackName": "ann",
    "Builds": [BUILD],
    "Files": "ann-files",
    "Key.Arn": KEY,
    "Store.Endpoint.Address": STORE,
    "Store.MasterUserSecret.SecretArn": SECRET,
}
"""What AWS would put in for the template's names."""


@cache
def template():
    """The template. A function, such as `!Ref Key`, is the pair ("Ref", "Key")."""

    class Loader(yaml.CSafeLoader):
        pass

    def function(loader, name, node):
        return name, loader.construct_sequence(node) if node.id == "sequence" else node.value

    Loader.add_multi_constructor("!", function)
    return yaml.load((AWS / "operator.yaml").read_text(), Loader)


def resolved(value, **parameters):
    """A part of the template as AWS would have it."""
    names = {name: each.get("Default") for name, each in template()["Parameters"].items()}
    names |= STACK | parameters
    match value:
        case ("Ref" | "GetAtt", name) if isinstance(value, tuple):
            return names[name]
        case ("Sub", text):
            return re.sub(r"\$\{(.*?)\}", lambda found: names[found[1]], text)
        case dict():
            return {key: resolved(each, **parameters) for key, each in value.items()}
        case list():
            return [resolved(each, **parameters) for each in value]
    return value


def properties(resource):
    return template()["Resources"][resource]["Properties"]


class Machine:
    """A machine before its first boot. `cloud` has what AWS answers, and `bucket` its files."""

    def __init__(self, folder, bitcoind=b"#!/bin/sh\n", **parameters):
        self.folder, self.cloud = folder, folder / "cloud"
        self.bucket, self.state = self.cloud / "s3/ann-files", folder / "var/lib/grail"
        release = resolved(("Ref", "NodeRelease"))
        name = f"bitcoin-core-{release}/bitcoin-{release}-x86_64-linux-gnu.tar.gz"
        self.archive = self.cloud / "https/bitcoincore.org/bin" / name
        self.authorities = (
            self.cloud / "https/truststore.pki.rds.amazonaws.com/global/global-bundle.pem"
        )
        archive = _archive(f"bitcoin-{release}/bin", bitcoind)
        given = {"NodeSha256": hashlib.sha256(archive).hexdigest(), **parameters}
        user_data = properties("Machine")["LaunchTemplateData"]["UserData"]["Fn::Base64"]
        public = "grail_pro-1-py3.whl", "requirements.txt"
        image = self.bucket / "grail-enclave.eif"
        files = {
            self.archive: archive,
            self.authorities: "certificates",
            self.bucket / "start": (AWS / "start").read_text(),
            **{self.bucket / name: name for name in public},
            image: encode_eif(b"kernel", "panic=30", (b"boots", b"application"), "x"),
            self.cloud / "user-data": resolved(user_data, **given),
            self.cloud / "zone": ZONE + "\n",
            self.cloud / "secret-arn": SECRET,
            self.cloud / "python": sys.executable,
            folder / "etc/passwd": "admin:x:1000:1000::/tmp:/bin/sh\n",
            folder / "etc/group": "admin:x:1000:\n",
            folder / "etc/hosts": f"127.0.0.1 localhost {STORE}\n",
            folder / "sbin/stand-ins": STAND_INS.read_text(),
        }
        for path, content in files.items():
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content.encode() if isinstance(content, str) else content)
        for name in ("etc/systemd/system", "var/lib", "var/tmp", "opt", "cloud/down"):
            (folder / name).mkdir(parents=True)
        (folder / "sbin/stand-ins").chmod(0o755)
        for name in re.findall(r"^stand_(\S+)\(\)", STAND_INS.read_text(), re.MULTILINE):
            (folder / "sbin" / name).symlink_to("stand-ins")
        self.rotate(PASSWORD, "first")
        options = initialization.InitOptions(
            "ann", "https://ann.example.org", build=image, zones=[ZONE]
        )
        asyncio.run(initialization.init_operator(OperatorFolder(self.bucket / "home"), options))
        (self.bucket / "home/charter").write_text("only the host reads it")

    def rotate(self, password, token):
        """Give the database's secret another password, and the role other credentials."""
        secret = {"username": "grail", "password": password}
        (self.cloud / "secret").write_text(json.dumps(secret) + "\n")
        role = {"Version": 1, "AccessKeyId": "id", "SecretAccessKey": "key", "SessionToken": token}
        (self.cloud / "credentials").write_text(json.dumps(role, indent=2) + "\n")

    def run(self, script):
        """Run a script of bash in the machine, which has just booted and has started nothing."""
        (self.cloud / "calls").write_text("")
        command = [*self._sandbox(), "bash", "-euc", script]
        return subprocess.run(command, capture_output=True, text=True, check=False, timeout=600)

    def calls(self):
        """The stand-ins' calls in the last `run`."""
        return (self.cloud / "calls").read_text().splitlines()

    def _sandbox(self):
        command = [_bwrap(), "--unshare-all", "--die-with-parent", "--uid", "1000", "--gid", "1000"]
        command += ["--proc", "/proc", "--dev", "/dev"]
        command += ["--tmpfs", "/run", "--tmpfs", "/tmp", "--chdir", "/", "--clearenv"]
        command += ["--setenv", "PATH", "/usr/local/sbin:/usr/bin:/bin"]
        for name in ("etc", "var", "opt", "cloud"):
            command += ["--bind", self.folder / name, f"/{name}"]
        system = "/usr", "/bin", "/lib", "/lib64", "/etc/ld.so.cache"
        for path in (*system, sys.base_prefix, sys.prefix, ROOT):
            command += ["--ro-bind-try", path, path]
        return [*command, "--bind", self.folder / "sbin", "/usr/local/sbin"]


@cache
def _bwrap():
    found = shutil.which("bwrap")
    if found is None:
        lacks("setup", "no bubblewrap here: make setup")
    trial = [found, "--unshare-all", "--ro-bind", "/", "/", "--proc", "/proc", "true"]
    if subprocess.run(trial, capture_output=True, check=False).returncode:
        pytest.skip("bubblewrap makes no sandbox here, and the boot script runs in no other way")
    return found


def _archive(folder, bitcoind):
    raw = io.BytesIO()
    with tarfile.open(fileobj=raw, mode="w:gz", compresslevel=1) as archive:
        for name, content in (("bitcoind", bitcoind), ("bitcoin-cli", b"#!/bin/sh\n")):
            member = tarfile.TarInfo(f"{folder}/{name}")
            member.size, member.mode = len(content), 0o755
            archive.addfile(member, io.BytesIO(content))
    return raw.getvalue()
