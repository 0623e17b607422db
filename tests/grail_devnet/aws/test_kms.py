"""The devnet's key service, asked by AWS's own client and by the enclave's, on loopback alone."""

from __future__ import annotations

import json
import secrets
import socket
from datetime import UTC, datetime

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from grail.errors import InvalidInput, Unavailable
from grail.protocol.attestation.chain import Root
from grail_devnet.aws.kms_keys import REGION, KmsKey, build_key_policy
from grail_devnet.aws.kms_service import LOOPBACK, KmsServer, create_settings
from grail_devnet.aws.nsm_authority import Authority
from grail_devnet.aws.nsm_module import EmulatedModule, read_system_clock
from grail_enclave.kms.key_service import KeyService, new_recipient
from grail_enclave.system.host_calls import KeyAccess
from grail_enclave.system.nsm import Module

IMAGE = secrets.token_bytes(48)
CONTEXT = {"grail:network": "00", "grail:operator": "01"}


@pytest.fixture(scope="module")
def authority():
    return Authority.generate(read_system_clock())


@pytest.fixture(scope="module")
def service(authority, tmp_path_factory):
    folder = tmp_path_factory.mktemp("kms")
    create_settings(folder, authority, 0)  # the system chooses the port
    (folder / "root.pem").write_bytes(authority.root_pem)
    server = KmsServer(folder)
    server.start()
    yield server
    server.shutdown()
    server.server_close()


@pytest.fixture
def key(service):
    made = KmsKey.generate("operator-01", [IMAGE.hex()])
    made.save(service.folder)
    return made


def module(authority, image=IMAGE):
    return Module(EmulatedModule.generate(authority, {0: image, 1: image, 2: image}).answer)


def aws(service, key, **others):
    """AWS's client, which talks to this test's service and to nothing else."""
    settings = {"aws_access_key_id": key.identity, "aws_secret_access_key": key.secret, **others}
    return boto3.session.Session().client(
        "kms",
        region_name=REGION,
        endpoint_url=f"https://{LOOPBACK}:{service.server_port}",
        verify=str(service.folder / "root.pem"),
        config=Config(retries={"max_attempts": 0}, proxies={}, connect_timeout=5),
        **settings,
    )


def enclave(service, authority, key, **others):
    """The enclave's client, whose host leads to this test's service."""
    access = KeyAccess(
        **{
            "arn": key.arn,
            "identity": key.identity,
            "secret": key.secret,
            "token": "",
            "date": datetime.now(UTC).strftime("%Y%m%dT%H%M%SZ"),
            "root": authority.root_pem.decode(),
            **others,
        }
    )
    root = Root.from_pem(authority.root_pem)
    return KeyService(
        access,
        root,
        lambda _, s: socket.create_connection((LOOPBACK, service.server_port), s),
        new_recipient(),
    )


def test_aws_own_client_understands_it(service, key):
    client = aws(service, key)
    described = client.describe_key(KeyId=key.arn)["KeyMetadata"]
    assert (described["Arn"], described["Origin"]) == (key.arn, "AWS_KMS")
    assert client.get_key_policy(KeyId=key.arn, PolicyName="default")["Policy"] == key.policy
    assert client.list_grants(KeyId=key.arn)["Grants"] == []


def test_P22_who_has_the_account_and_its_credentials_gets_no_data_key(service, authority, key):
    client = aws(service, key)
    with enclave(service, authority, key) as ours:
        _, wrapped = ours.generate_data_key(module(authority), CONTEXT)
    for call in (
        lambda: client.generate_data_key(KeyId=key.arn, KeySpec="AES_256"),
        lambda: client.decrypt(KeyId=key.arn, CiphertextBlob=wrapped, EncryptionContext=CONTEXT),
    ):
        with pytest.raises(ClientError, match="AccessDenied"):
            call()
    with pytest.raises(ClientError, match="UnknownOperation"):
        client.put_key_policy(KeyId=key.arn, Policy="{}", BypassPolicyLockoutSafetyCheck=True)


def test_a_call_by_another_account_is_refused(service, key):
    for wrong in ({"aws_access_key_id": "AKIA0"}, {"aws_secret_access_key": "guessed"}):
        with pytest.raises(ClientError, match=r"AccessDenied|InvalidSignature"):
            aws(service, key, **wrong).describe_key(KeyId=key.arn)


def test_a_data_key_comes_back_to_the_next_enclave_of_the_same_build(service, authority, key):
    with enclave(service, authority, key) as ours:
        ours.check([IMAGE.hex()])
        data_key, wrapped = ours.generate_data_key(module(authority), CONTEXT)
    with enclave(service, authority, key) as ours:
        assert ours.unwrap_data_key(module(authority), wrapped, CONTEXT) == data_key
        with pytest.raises(Unavailable, match="InvalidCiphertext"):
            ours.unwrap_data_key(module(authority), wrapped, {**CONTEXT, "grail:operator": "02"})
        with pytest.raises(Unavailable, match="AccessDenied"):
            ours.unwrap_data_key(module(authority, bytes([7]) * 48), wrapped, CONTEXT)
        with pytest.raises(InvalidInput, match="a policy for the build"):
            ours.check(["00" * 48])
    assert data_key not in wrapped


def test_P22_an_empty_first_page_of_grants_is_rejected(service, authority, key, monkeypatch):
    handle_call = KmsKey.handle_call

    def truncate_grants(self, action, *arguments):
        if action == "ListGrants":
            return {"Grants": [], "Truncated": True, "NextMarker": "page-2"}
        return handle_call(self, action, *arguments)

    monkeypatch.setattr(KmsKey, "handle_call", truncate_grants)
    with enclave(service, authority, key) as ours, pytest.raises(InvalidInput, match="grants"):
        ours.check([IMAGE.hex()])


def test_the_host_cannot_stand_for_the_key_service(service, authority, key):
    other = Authority.generate(read_system_clock())
    with pytest.raises(InvalidInput, match="not the one that the configuration names"):
        enclave(service, authority, key, root=other.root_pem.decode())
    with pytest.raises(Unavailable, match="CERTIFICATE_VERIFY_FAILED"):
        enclave(service, other, key)
    with pytest.raises(InvalidInput, match="not the ARN"):
        enclave(service, authority, key, arn="alias/mine")


def test_a_lax_key_is_one_that_its_owner_can_use(service, authority):
    """So the check of the policy is needed: AWS's client gets the key in clear here."""
    lax = json.loads(build_key_policy("1" * 12, [IMAGE.hex()]))
    del lax["Statement"][0]["Condition"]
    drawn = KmsKey.generate("operator-02", [])
    made = KmsKey(**{**vars(drawn), "policy": json.dumps(lax)})
    made.save(service.folder)
    client = aws(service, made)
    assert len(client.generate_data_key(KeyId=made.arn, KeySpec="AES_256")["Plaintext"]) == 32
    with (
        enclave(service, authority, made) as ours,
        pytest.raises(InvalidInput, match="outside enclaves"),
    ):
        ours.check([IMAGE.hex()])


def test_the_files_of_a_key_show_no_secret_in_texts(key):
    assert key.secret not in repr(key)
    assert key.material not in repr(key)
