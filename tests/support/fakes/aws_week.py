"""A week of a machine on AWS, with a real host, a real node and a real PostgreSQL over TLS.

tests/nightly/test_aws.py runs it inside the sandbox of `aws_world`. It plays the enclave's part.
The arguments are the folder of PostgreSQL's programs, and the database's name and first password.
/cloud/bitcoind is the operator's own node.
"""

from __future__ import annotations

import asyncio
import json
import os
import shutil
import socket
import ssl
import subprocess
import sys
from contextlib import aclosing
from pathlib import Path

import psycopg
import pytest

sys.path.append(str(Path(__file__).resolve().parents[1]))  # this file runs as a script

from harness.waiting import until

from grail.errors import Unavailable
from grail.node.node import Node, NodeSync
from grail_enclave.system.host_calls import ACCESS, OPEN, HostClient
from grail_enclave.system.standby import wait_for_turn
from grail_host.runtime.certificate import generate_tls_identity
from grail_host.storage.record_store import open_store

PROGRAMS, STORE, PASSWORD = sys.argv[1:]
PORT = 8443
STATE, CALLS = Path("/var/lib/grail"), Path("/tmp/sockets/calls")
AUTHORITIES = Path("/cloud/https/truststore.pki.rds.amazonaws.com/global/global-bundle.pem")


def run(*command):
    subprocess.run(command, check=True)


def start_database():
    identity = generate_tls_identity(STORE)
    AUTHORITIES.write_bytes(identity.certificate_pem)
    Path("/tmp/password").write_text(PASSWORD)
    how = "-U", "grail", "-A", "scram-sha-256", "--pwfile=/tmp/password", "--no-sync"
    run(f"{PROGRAMS}/initdb", "-D", "/tmp/rds", *how)
    Path("/tmp/rds/server.key").write_bytes(identity.key)
    Path("/tmp/rds/server.crt").write_bytes(identity.certificate_pem)
    options = "-c ssl=on -c listen_addresses=127.0.0.1 -c unix_socket_directories= -c fsync=off"
    run(f"{PROGRAMS}/pg_ctl", "-D", "/tmp/rds", "-w", "-l", "/tmp/rds.log", "-o", options, "start")
    administer("CREATE DATABASE grail")


def prepare_operator():
    """What the operator types on his own computer (docs/how-to/aws-nitro.md)."""
    files = Path("/cloud/s3/ann-files")
    home, login, url = files / "home", Path("/tmp/login"), "http://127.0.0.1:18443"
    shutil.rmtree(home)
    login.write_text("ann:secret")
    flags = "-regtest", "-datadir=/tmp", "-txindex", "-listen=0", "-daemonwait"
    run("/cloud/bitcoind", *flags, "-rpcuser=ann", "-rpcpassword=secret")

    def operator(*words):
        command = [Path(sys.executable).with_name("grail"), "operator", *words, "--home", home]
        return subprocess.check_output(command, text=True)

    card = "--name", "ann", "--url", "https://ann.example.org", "--zone", "eu-west-1b"
    node = "--node", url, "--cookie", login
    made = operator("init", *card, *node, "--build", files / "grail-enclave.eif", "--json")
    with NodeSync(Node(url, login)) as chain:
        chain.generatetoaddress(101, json.loads(made)["wallet"])
    Path("/tmp/charter").write_text(operator("found"))
    operator("run", "/tmp/charter", "--prepare")
    shutil.move(login, home / "node.cookie")
    # No sandbox confines vsock, so the host gets unix sockets. Nor may it listen at port 443 here.
    more = {"socket": "/tmp/sockets/frames", "calls": str(CALLS), "port": PORT}
    (home / "settings.json").write_text(json.dumps(more))


def administer(statement):
    login = {"host": STORE, "dbname": "postgres", "user": "grail", "password": PASSWORD}
    with psycopg.connect(**login, autocommit=True) as database:
        database.execute(statement)


def asked(kind):
    async def main():
        async with aclosing(HostClient(CALLS)) as line:
            return await line.ask(kind)

    return asyncio.run(main())


def listens():
    """The load balancer's health check."""
    with socket.socket() as check:
        return check.connect_ex(("127.0.0.1", PORT)) == 0


os.umask(0o077)
start_database()
prepare_operator()
run("bash", "/cloud/user-data")
settings = json.loads((STATE / "nitro.json").read_text())
assert "vsock" not in str(settings)

host = subprocess.Popen(["systemctl", "execute", "grail-host.service"])
until(lambda: CALLS.exists() or host.poll() is not None)
assert host.poll() is None
assert not listens(), "a machine on standby fails the health check"

administer("ALTER ROLE grail PASSWORD 'the-next-week'")
Path("/cloud/secret").write_text(json.dumps({"username": "grail", "password": "the-next-week"}))
role = {"Version": 1, "AccessKeyId": "id", "SecretAccessKey": "key", "SessionToken": "second"}
Path("/cloud/credentials").write_text(json.dumps(role))
with pytest.raises(Unavailable, match="no connection to PostgreSQL"):
    asked(OPEN)
run("systemctl", "execute", "grail-check.service")
assert "--value 1" in Path("/cloud/calls").read_text().splitlines()[-1]

with wait_for_turn(CALLS):
    assert asked(OPEN) >= 0, "the same host opens the records with the new password"
    assert "second" in str(asked(ACCESS))
    until(listens)
    shown = ssl.get_server_certificate(("127.0.0.1", PORT))
    assert shown == (STATE / "home/tls.pem").read_text()
    run("grail-operator", "status")

with pytest.raises(Unavailable, match="no connection"):
    open_store(settings["store"].replace(STORE, "localhost"))  # the certificate has another name
Path("/opt/grail/rds.pem").write_bytes(generate_tls_identity(STORE).certificate_pem)
with pytest.raises(Unavailable, match="no connection"):
    open_store(settings["store"])  # another authority has signed it
print("the week is over")
