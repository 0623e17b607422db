"""`grail attest verify` on AWS's own documents: what it prints, and how it ends."""

from __future__ import annotations

import json
from base64 import b64encode, urlsafe_b64encode
from pathlib import Path

import pytest
from adversaries.forged_documents import PCRS
from published.nitro import GOOD, documents
from scenarios.link_world import AUTHORITY

from grail.cli import main
from grail_devnet.aws.nsm_module import EmulatedModule
from grail_enclave.system.nsm import Module

BAD = "bad_signature_2024_eternis.cbor"
DEBUG = "debug_definite_2023_evervault.cbor"


class Command:
    """The command as the shell runs it, in this process: exit code, stdout, stderr."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
        self._monkeypatch, self._capsys = monkeypatch, capsys

    def __call__(self, file: Path, *options: str) -> tuple[object, str, str]:
        return self.run("verify", str(file), *options)

    def run(self, *arguments: str) -> tuple[object, str, str]:
        self._monkeypatch.setattr("sys.argv", ["grail", "attest", *arguments])
        code: object = 0
        try:
            main()
        except SystemExit as exc:
            code = exc.code
        return (code, *self._capsys.readouterr())


@pytest.fixture
def verify(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Command:
    return Command(monkeypatch, capsys)


@pytest.fixture
def nitro(vectors: Path) -> Path:
    return vectors / "nitro"


@pytest.fixture
def aws(nitro: Path) -> list[str]:
    return ["--root", str(nitro / "aws_nitro_root_g1.pem")]


@pytest.mark.parametrize("name", GOOD)
def test_a_real_document_is_verified(name: str, nitro: Path, aws: list[str], verify) -> None:
    """Exit code 0, and what a second reader found in it; in text and in JSON."""
    says = documents(nitro.parent)[name][1]
    debug = ["--allow-debug"] if name == DEBUG else []
    code, out, err = verify(nitro / name, *aws, *debug, "--json")
    assert (code, err) == (0, "")
    found = json.loads(out)
    assert (found["holds"], found["kind"]) == (True, "AWS Nitro Enclaves")
    assert found["debug"] == (name == DEBUG)
    assert found["module_id"] == says["module_id"]
    assert found["timestamp_ms"] == says["timestamp_ms"]
    assert [found["pcrs"][str(at)] for at in range(3)] == [says[f"pcr{at}"] for at in range(3)]
    code, out, err = verify(nitro / name, *aws, *debug)
    assert (code, err) == (0, "")
    assert out.startswith("the document is valid at the time that it states\n")
    assert says["pcr0"] in out


@pytest.mark.parametrize("options", [[], ["--allow-debug"], ["--json"]], ids=str)
def test_the_bad_document_exits_with_its_reason(
    options: list[str], nitro: Path, aws: list[str], verify
) -> None:
    code, out, err = verify(nitro / BAD, *aws, *options)
    assert (code, out) == (1, "")
    assert err.startswith("grail: SignatureWrong: ")


def test_A3_debug_mode_is_refused_unless_it_is_asked_for(
    nitro: Path, aws: list[str], verify
) -> None:
    code, out, err = verify(nitro / DEBUG, *aws)
    assert (code, out) == (1, "")
    assert err.startswith("grail: DebugMode: ")
    assert "--allow-debug" in err
    code, out, err = verify(nitro / DEBUG, *aws, "--allow-debug")
    assert (code, err) == (0, "")
    assert "debug mode: PCRs prove nothing" in out


@pytest.mark.parametrize("options", [[], ["--allow-debug"]], ids=str)
def test_A1_a_document_under_another_root_exits_with_its_reason(
    options: list[str], nitro: Path, aws: list[str], verify, tmp_path: Path
) -> None:
    """AWS's under a devnet's, a devnet's under AWS's."""
    own = tmp_path / "root.pem"
    own.write_bytes(AUTHORITY.root_pem)
    emulated = tmp_path / "document.cbor"
    document = Module(EmulatedModule.generate(AUTHORITY, PCRS).answer).document(None, None, None)
    emulated.write_bytes(document)
    assert verify(emulated, "--root", str(own))[0] == 0
    for file, root in ((nitro / GOOD[0], ["--root", str(own)]), (emulated, aws)):
        code, out, err = verify(file, *root, *options)
        assert (code, out) == (1, "")
        assert err.startswith("grail: RootUnknown: ")


def test_files_that_are_none_are_the_callers_fault(
    nitro: Path, aws: list[str], verify, tmp_path: Path
) -> None:
    for file, options in (
        (tmp_path / "none.cbor", aws),
        (nitro / GOOD[0], ["--root", str(tmp_path / "none.pem")]),
        (nitro / GOOD[0], []),
    ):
        code, out, err = verify(file, *options)
        assert (code, out) == (2, "")
        assert err.startswith("grail: ")


def test_a_document_as_text_is_the_same_document(
    nitro: Path, aws: list[str], verify, tmp_path: Path
) -> None:
    """As a log, a page or a shell's variable has it."""
    raw = (nitro / GOOD[0]).read_bytes()
    whole = verify(nitro / GOOD[0], *aws)
    text = b64encode(raw)
    forms = [
        text,
        text + b"\r\n",
        b"\n".join(text[i : i + 76] for i in range(0, len(text), 76)),
        urlsafe_b64encode(raw).rstrip(b"="),
        text.decode().encode("utf-16"),
        raw.hex().encode(),
        b"0x" + raw.hex().upper().encode(),
    ]
    file = tmp_path / "document.txt"
    for form in forms:
        file.write_bytes(form)
        assert verify(file, *aws) == whole
    root = tmp_path / "root.pem"
    root.write_bytes(Path(aws[1]).read_text().replace("\n", "\r\n").encode("utf-16"))
    assert verify(file, "--root", str(root)) == whole


@pytest.mark.parametrize("content", [b"", b"{}", b"hello", b"\x89PNG\r\n", b"AAAA", b"00ff"])
def test_a_wrong_file_is_no_failed_evidence(
    content: bytes, aws: list[str], verify, tmp_path: Path
) -> None:
    file = tmp_path / "document"
    file.write_bytes(content)
    code, out, err = verify(file, *aws)
    assert (code, out) == (2, "")
    assert f"{file}: this is not an attestation document" in err


def test_A2_a_document_of_another_build_is_refused(tmp_path: Path, verify) -> None:
    document, root = tmp_path / "document.cbor", tmp_path / "root.pem"
    document.write_bytes(
        Module(EmulatedModule.generate(AUTHORITY, PCRS).answer).document(None, None, None)
    )
    root.write_bytes(AUTHORITY.root_pem)
    own, other = tmp_path / "own.json", tmp_path / "other.json"
    listed = {str(at): pcr.hex() for at, pcr in PCRS.items()}
    own.write_text(json.dumps(listed))
    other.write_text(json.dumps({**listed, "2": "77" * 48}))
    given = (document, "--root", str(root), "--build")
    assert verify(*given, str(own))[0] == 0
    assert verify(*given, str(other), "--build", str(own))[0] == 0
    code, out, err = verify(*given, str(other))
    assert (code, out) == (1, "")
    assert err.startswith("grail: PcrUnaccepted: PCR2 ")


def test_the_measurement_of_a_build_is_shown(tmp_path: Path, verify) -> None:
    build = tmp_path / "measurement.json"
    build.write_text(json.dumps({str(at): pcr.hex() for at, pcr in PCRS.items()}))
    code, out, err = verify.run("measure", str(build))
    assert (code, err) == (0, "")
    assert out.splitlines()[0] == f"PCR0  {PCRS[0].hex()}"
    assert json.loads(verify.run("measure", str(build), "--json")[1])["PCR2"] == PCRS[2].hex()
    code, out, err = verify.run("measure", str(tmp_path))
    assert (code, out) == (2, "")
    assert "Is a directory" in err
