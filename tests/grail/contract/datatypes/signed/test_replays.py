"""The audit finds an app that accepts a signed message twice."""

from sample_apps.signed_apps import Cheque

from grail import SATS, U64, PooledApp, PublicKey, Signed, action, invariant


class Careless(PooledApp):
    signer: PublicKey

    def start(self, tx):
        tx.pay_in(SATS, 10**9)

    @action
    def cash(self, tx, cheque: Signed[Cheque]):
        cheque.require_signed(self.signer)
        tx.pay_out(SATS, cheque.sats, to=cheque.to)


class Careful(PooledApp):
    signer: PublicKey
    nonce: U64 = 0

    @action
    def cash(self, tx, cheque: Signed[Cheque]):
        cheque.require_signed(self.signer)
        tx.require(cheque.nonce == self.nonce, "not the next cheque")
        self.nonce += 1
        tx.emit("Cashed", sats=cheque.sats)

    @invariant
    def only_the_signer_writes_cheques(self, step):
        return not step.action or step.args.cheque.signed_by(self.signer)


def test_the_audit_sends_a_message_again():
    audit = Careless.audit(progress=False)
    assert audit.promise == "messages_work_once"
    first, second = (
        line.partition(" calls ")[2].partition(";")[0] for line in audit.counterexample[-2:]
    )
    assert first == second
    assert "Cheque(to=" in first
    assert not audit.doubt  # the circuits confirm the story


def test_the_audit_needs_the_signature_and_the_nonce():
    audit = Careful.audit(progress=False)
    assert audit.passed
    signature, nonce, *_ = audit.findings
    assert "signed by a key" in signature.breaks
    assert "sent again" in nonce.breaks
