"""Rejects a deploy whose payouts would miss a callee's payment. Start at `deploy_rule`."""
