"""A wallet of another project, with its own keys and its own clients."""

from harness.skips import import_peer


class BdkWallet:
    """A new taproot wallet of bdkpython. The test is skipped if that is not installed."""

    def __init__(self):
        self.bdk = bdk = import_peer("bdkpython")
        kind = bdk.NetworkKind.TEST
        root = bdk.DescriptorSecretKey(kind, bdk.Mnemonic(bdk.WordCount.WORDS12), None)
        keychains = bdk.KeychainKind.EXTERNAL, bdk.KeychainKind.INTERNAL
        descriptors = [bdk.Descriptor.new_bip86(root, keychain, kind) for keychain in keychains]
        self.inner = bdk.Wallet(*descriptors, bdk.Network.REGTEST, bdk.Persister.new_in_memory())
        self.address = str(self.inner.reveal_next_address(keychains[0]).address)

    def sync(self, url):
        """Scan through Esplora. Returns the confirmed sats, and all sats."""
        request = self.inner.start_full_scan().build()
        self.inner.apply_update(self.bdk.EsploraClient(url).full_scan(request, 3, 2))
        balance = self.inner.balance()
        return balance.confirmed.to_sat(), balance.total.to_sat()

    def sign_payment(self, sats, address):
        """Return a transaction and its fee."""
        bdk = self.bdk
        script = bdk.Address(address, bdk.Network.REGTEST).script_pubkey()
        builder = bdk.TxBuilder().add_recipient(script, bdk.Amount.from_sat(sats))
        psbt = builder.fee_rate(bdk.FeeRate.from_sat_per_vb(2)).finish(self.inner)
        assert self.inner.sign(psbt)
        return psbt.extract_tx(), psbt.fee()
