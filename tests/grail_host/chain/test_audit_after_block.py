"""A host audits an anchor whose block its follower has not polled yet."""

import grail


def test_the_enclave_gets_the_header_before_the_history():
    with grail.local(1, proofs=False) as net:
        alice = net.wallet("alice")
        first, second = (alice.issue(10**7, name).token for name in "AB")
        net.mine()
        pool = alice.create_pool(first, 10**6, second, 10**6).pool
        net.mine()
        [operator] = net.network.operators
        auditor = operator.host.service.auditor
        anchor = alice.swap(pool, first, 1_000).txid
        alice.swap(pool, first, 2_000)

        async def mine_and_audit():
            await net.session.node.generatetodescriptor(1, alice.script)
            return await auditor._audit_anchor(anchor)

        assert net.portal.call(mine_and_audit)
