"""A network on emulated hardware has no end, even with the certificates of 0.3.0 and 0.4.0."""

from __future__ import annotations

import json
import subprocess
from datetime import timedelta

import pytest
from adversaries.forged_documents import MEASUREMENT, Forger, Level, chain
from generators.old_releases import YEAR, certificates_made, make_old
from scenarios.image_world import Copies

from grail.errors import AttestationInvalid
from grail.protocol.attestation.attested import attested
from grail.protocol.attestation.root import Root
from grail_devnet.aws import kms_service
from grail_devnet.aws.nsm_authority import Authority, issue_server
from grail_devnet.aws.nsm_module import EmulatedModule, read_system_clock
from grail_devnet.image import launch
from grail_devnet.image.measure import measure_image
from grail_enclave.system.nsm import Module

YEARS = [1, 5, 30]

ENCLAVE = """
import json, socket, sys
from types import SimpleNamespace
from grail.errors import GrailError
from grail.protocol.attestation.attested import attested
from grail.protocol.attestation.root import Root
from grail_enclave.kms.key_service import KeyService

for pem, port, document in json.load(sys.stdin):
    root = Root.from_pem(pem.encode())
    access = SimpleNamespace(arn="arn:aws:kms:devnet-1:000000000000:key/a", root=pem)
    tunnel = lambda *_: socket.create_connection(("127.0.0.1", port))
    for step in (
        lambda: attested(bytes.fromhex(document), root),
        lambda: KeyService(access, root, tunnel, None),
    ):
        try:
            print(step() and "accepted")
        except GrailError as exc:
            print(type(exc).__name__)
"""


def document(module: EmulatedModule) -> bytes:
    return Module(module.answer).document(None, None, None)


@pytest.mark.parametrize("years", YEARS)
def test_a_new_networks_certificates_are_valid_for_any_verifier(years):
    authority = Authority.generate(read_system_clock())
    then = read_system_clock() + years * YEAR + timedelta(days=1)
    module = EmulatedModule.generate(authority, MEASUREMENT.pcrs)
    module.clock = lambda: then
    assert attested(document(module), Root.from_pem(authority.root_pem)).time.year == then.year
    for each in (
        *module.instance.chain,
        issue_server(authority.zone, read_system_clock()).certificate,
    ):
        assert each.not_valid_after_utc > then


def test_A11_an_emulated_leaf_still_expires_and_so_do_the_authorities_of_other_roots():
    authority = Authority.generate(read_system_clock())
    module = EmulatedModule.generate(authority, MEASUREMENT.pcrs)
    leaf = module._get_or_renew_leaf(read_system_clock())
    module.clock, module._get_or_renew_leaf = (
        lambda: read_system_clock() + timedelta(hours=4),
        lambda _: leaf,
    )
    other = Forger(chain({"zone": Level(last=Level.first)}))
    for raw, root in (
        (document(module), Root.from_pem(authority.root_pem)),
        (other.document(), other.root),
    ):
        with pytest.raises(AttestationInvalid) as caught:
            attested(raw, root)
        assert caught.value.rule == "CertificateTime"


@pytest.fixture(scope="module")
def stored(tmp_path_factory):
    """For each of `YEARS`: the root, key service and a document of a network of that age."""
    servers, networks = [], []
    for years in YEARS:
        folder = tmp_path_factory.mktemp("kms")
        with certificates_made(years):
            authority = Authority.generate(read_system_clock())
            module = EmulatedModule.generate(authority, MEASUREMENT.pcrs)
            kms_service.create_settings(folder, authority, 0)
        servers.append(server := kms_service.KmsServer(folder))
        server.start()
        networks.append((authority.root_pem.decode(), server.server_port, document(module).hex()))
    yield json.dumps(networks)
    for server in servers:
        server.shutdown()
        server.server_close()


def verdicts(image, stored, *arguments):
    done = subprocess.run(
        launch.build_python_command(image, image.folder, *arguments),
        input=stored,
        env=launch.build_environment(image.folder),
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout.split()


def test_an_enclave_accepts_a_stored_networks_expired_certificates(image, stored):
    assert verdicts(image, stored, "-c", ENCLAVE) == ["accepted"] * 6


def test_an_enclave_of_an_earlier_release_does_so_as_it_is_launched(image, stored, tmp_path):
    def edit(folder):
        make_old(folder)
        (folder / "app" / "checks.py").write_text(ENCLAVE)

    old = measure_image(Copies(image, tmp_path).of(edit))
    assert verdicts(old, stored, "-c", ENCLAVE) == ["AttestationInvalid", "Unavailable"] * 3
    assert verdicts(old, stored, "-m", "checks") == ["accepted"] * 6
    old.check()


def test_an_image_of_this_release_runs_no_code_but_its_own(image):
    assert launch.build_python_command(image, image.folder, "-m", "grail_enclave")[-2:] == [
        "-m",
        "grail_enclave",
    ]
