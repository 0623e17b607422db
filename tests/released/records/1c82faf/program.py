"""What a user does with the apps of apps.py. The other scripts of this folder share these steps."""

import httpx
from btclib_wallet.bip32 import rootxprv_from_seed
from btclib_wallet.psbt import Psbt
from btclib_wallet.psbt_signer import SoftwareSigner

import apps
import grail


class Signer:
    """Stands for another wallet program."""

    def __init__(self, seed: int) -> None:
        self.keys = SoftwareSigner(rootxprv_from_seed(bytes([seed]) * 32, bytes.fromhex("04358394")))
        self.descriptor = f"tr([{self.keys.master_fingerprint.hex()}/86h/1h/0h]{self.keys.xpub('m/86h/1h/0h')}/0/*)"

    def __call__(self, psbt: str) -> str:
        return self.keys.sign_psbt(Psbt.b64decode(psbt)).b64encode()


CAROL, VISITOR = Signer(1), Signer(2)


def same(got, expected) -> None:
    assert (type(got), got) == (type(expected), expected), f"got {got!r}, expected {expected!r}"


def rejection(call, *arguments, **options) -> grail.GrailError:
    try:
        call(*arguments, **options)
    except grail.GrailError as error:
        return error
    raise AssertionError("not rejected")


def begin(net) -> str:
    """Deploy the apps, and call one with "max". Return the PSBT of a call that waits for its signature."""
    alice, carol = net.wallet("alice"), net.import_wallet("carol", CAROL.descriptor)
    net.faucet(carol, 500_000)
    usd = alice.issue("1,000,000 USD", "USD", decimals=2).token
    eth = alice.issue("100 ETH", "ETH", decimals=6).token
    vault = alice.deploy(apps.Vault(usd=usd, eth=eth, cap="500 USD"), name="VAULT")
    alice.deploy(apps.Printer(), name="PRINTER")
    alice.transfer(usd, "300 USD", carol)
    net.mine()
    same(alice.use(vault.put("max"), once="max").gets["USD"], -50_000)
    net.mine()
    prepared = carol.prepare.use(vault.put("100 USD"), once="put")
    same(prepared.gets["USD"], -10_000)
    return prepared.psbt


def submit(net, psbt: str) -> None:
    net.existing("carol").submit(CAROL(psbt))
    same(int(net.app("VAULT").state.deposits[net.existing("carol")]), 10_000)


def go_on(net) -> None:
    """Use the apps after `submit`, at first without their classes."""
    net.mine()
    alice, carol = net.existing("alice"), net.import_wallet("carol", CAROL.descriptor, signer=CAROL)
    vault = net.app("VAULT")
    same(alice.use(vault.put("max"), once="max").earlier, True)
    same(carol.use(vault.put("100 USD"), once="put").earlier, True)
    same(carol.use(vault.take("max")).gets["USD"], 10_000)
    net.mine()
    carol.use(vault.put("100 USD"))
    alice.use(vault.set_strike("1900 USD"))
    same(int(vault.state.strike), 19_000_000)
    same([int(event.amount) for event in vault.events("Put")][:2], [50_000, 10_000])
    assert "too large a step" in str(rejection(alice.use, net.app("PRINTER").add(10)))
    same(net.app("VAULT", apps.Vault).used(carol), 0.2)
    net.mine()


class Visitor:
    """A program that uses the JSON API of a public web UI."""

    def __init__(self, net) -> None:
        self.url, self.cookies = net.public_page(faucet=200_000).url, {}
        issued = self.post("challenge", descriptor=VISITOR.descriptor)
        answer = {"challenge": issued["challenge"], "psbt": VISITOR(issued["psbt"])}
        self.address = self.post("connect", descriptor=VISITOR.descriptor, **answer)["address"]
        self.payee = net.existing("alice").address

    def post(self, path: str, headers=None, **body) -> dict:
        response = httpx.post(f"{self.url}api/{path}", json=body, headers=headers, cookies=self.cookies, timeout=300, trust_env=False)
        assert response.is_success or response.json()["error"] == "SignatureNeeded", response.text
        self.cookies.update(response.cookies)
        return response.json()

    def pay(self) -> dict:
        return self.post("pay", {"Idempotency-Key": "rent"}, wallet="my-wallet", to=self.payee, amount=12_345)

    def submit(self, psbt: str) -> None:
        self.post("submit", wallet="my-wallet", psbt=VISITOR(psbt))
