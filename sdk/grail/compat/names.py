"""Old names in modules and classes. The package's docstring explains the tables."""

LAPSE = "nothing: a lock ends with the next block"

MOVED = {
    "grail.contract.held:Layout": "grail.contract.layout",
    "grail.contract.held:TAKEN": "grail.contract.layout",
    "grail.contract.held:parameters": "grail.contract.parameters",
}
"""Names that their old module cannot import without a cycle. Pickles use them, so none warns."""

NAMES: dict[str, str | tuple[str, str]] = {
    "grail.apps.batch.book:Market": ("grail.compat.drafts:Market", "DeployedApp and CoinView"),
    "grail.apps.batch.book:Placed": ("grail.compat.drafts:Placed", "DeployedApp and CoinView"),
    "grail.apps.lending.rules:INTEREST": (
        "grail.compat.pools:INTEREST",
        "the rates of grail.apps.lending.bank",
    ),
    "grail.apps.pool.fairness:check_swap": ("grail.compat.pools:check_swap", "check_path"),
    "grail.apps.pool.quotes:without_surplus": ("grail.compat.pools:without_surplus", "wallet.swap"),
    "grail.comparison.arbitrage:best_amount": "grail.comparison.arbitrage:find_best_amount",
    "grail.views.pool_curve:draw": ("grail.compat.pools:draw", "net.pool(..), which draws itself"),
    "grail.apps.pool.quotes:MIN_LP": "grail.apps.pool.rules:LOCKED",
    "grail.apps.pool.quotes:quote_create": (
        "grail.compat.pools:quote_create",
        "wallet.create_pool",
    ),
    "grail.apps.pool.quotes:quote_swap_out": ("grail.compat.pools:quote_swap_out", "quote_swap"),
    "grail.apps.pool.quotes:warn_of_locked": (
        "grail.compat.pools:warn_of_locked",
        "grail.apps.pool.fairness",
    ),
    "grail.apps.pool.quotes:warn_of_rounding": (
        "grail.compat.pools:warn_of_rounding",
        "grail.apps.pool.fairness",
    ),
    "grail.apps.pool.swap:BLOCK_PAUSE": ("grail.compat.pools:BLOCK_PAUSE", "wallet.swap"),
    "grail.apps.pool.swap:Intent": ("grail.compat.pools:Intent", "wallet.swap"),
    "grail.apps.pool.swap:LAST_SECONDS": ("grail.compat.pools:LAST_SECONDS", "wallet.swap"),
    "grail.apps.pool.swap:TIP_SECONDS": ("grail.compat.pools:TIP_SECONDS", "wallet.swap"),
    "grail.apps.pool.swap:check_deadline": ("grail.compat.pools:check_deadline", "wallet.swap"),
    "grail.apps.pool.swap:state_in_block": ("grail.compat.pools:state_in_block", "wallet.swap"),
    "grail.apps.pool.swap:swap": ("grail.compat.pools:swap", "wallet.swap"),
    "grail.apps.pool.transactions:Move": (
        "grail.compat.pools:Move",
        "the wallet's methods for pools",
    ),
    "grail.apps.pool.transactions:adding": (
        "grail.compat.pools:adding",
        "the wallet's methods for pools",
    ),
    "grail.apps.pool.transactions:asset_id": (
        "grail.compat.pools:asset_id",
        "the wallet's methods for pools",
    ),
    "grail.apps.pool.transactions:charms_of": (
        "grail.compat.pools:charms_of",
        "the wallet's methods for pools",
    ),
    "grail.apps.pool.transactions:draft_create": (
        "grail.compat.pools:draft_create",
        "the wallet's methods for pools",
    ),
    "grail.apps.pool.transactions:draft_move": (
        "grail.compat.pools:draft_move",
        "the wallet's methods for pools",
    ),
    "grail.apps.pool.transactions:removing": (
        "grail.compat.pools:removing",
        "the wallet's methods for pools",
    ),
    "grail.apps.pool.transactions:swapping": (
        "grail.compat.pools:swapping",
        "the wallet's methods for pools",
    ),
    "grail.apps.pool:MIN_PORT_SATS": (
        "grail.compat.first_pool:MIN_PORT_SATS",
        "grail.apps.pool.rules",
    ),
    "grail.apps.pool:POOL": ("grail.compat.first_pool:POOL", "grail.apps.pool.rules"),
    "grail.apps.pool:Pool": ("grail.compat.first_pool:FirstPool", "grail.apps.pool.rules"),
    "grail.apps.zkbtc.deposit:SERVICE_MARGIN": "grail.draft.escrow:SERVICE_MARGIN",
    "grail.apps.zkbtc.recovery:recover": ("grail.compat.drafts:recover", "wallet.recover"),
    "grail.apps.zkbtc.recovery:recoverable_at": (
        "grail.compat.drafts:recoverable_at",
        "wallet.recover",
    ),
    "grail.attestation.chain:Link": "grail.attestation.chain:ChainLink",
    "grail.attestation.nsm:describe_pcr": ("grail.compat.crypto:describe_pcr", "request"),
    "grail.attestation.nsm:extend_pcr": ("grail.compat.crypto:extend_pcr", "request"),
    "grail.attestation.nsm:lock_pcr": ("grail.compat.crypto:lock_pcr", "request"),
    "grail.attestation.nsm:lock_pcrs": ("grail.compat.crypto:lock_pcrs", "request"),
    "grail.bitcoin.psbt_v2:TIMES_FROM": "grail.bitcoin.tx:LOCKTIME_THRESHOLD",
    "grail.bitcoin.rpc:Rpc": "grail.bitcoin.node:Node",
    "grail.bridge.recovery:recover": ("grail.compat.drafts:recover", "wallet.recover"),
    "grail.bridge.recovery:recoverable_at": (
        "grail.compat.drafts:recoverable_at",
        "wallet.recover",
    ),
    "grail.bridge.roster:Guarded": ("grail.compat.wallets:Guarded", "net.books"),
    "grail.charms.case:Case": "grail.charms.case:SpellCase",
    "grail.charms.case:UNPROVEN": ("grail.compat.charms:UNPROVEN", "SpellCase.needs_action"),
    "grail.charms.classify:guard_scripts": ("grail.compat.charms:guard_scripts", "Record.guarded"),
    "grail.charms.consent:check_consent": ("grail.compat.charms:check_consent", "check_consents"),
    "grail.charms.consent:signer_consent": ("grail.compat.charms:signer_consent", "check_consents"),
    "grail.charms.fact_list:Shape": ("grail.compat.charms:Shape", "Action"),
    "grail.charms.facts:Statement": "grail.charms.case:CheckedContract",
    "grail.charms.index:View": "grail.charms.index:MempoolCharms",
    "grail.charms.record:Reign": ("grail.compat.charms:Reign", "Epoch"),
    "grail.charms.record:roster_state": (
        "grail.compat.charms:roster_state",
        "roster_state(roster)",
    ),
    "grail.charms.rule:Rule": "grail.charms.rule:SpellRule",
    "grail.charms.rules:Rule": "grail.charms.rule:SpellRule",
    "grail.charms.upstream.versions:Coins": (
        "grail.compat.charms:Coins",
        "the properties of Version",
    ),
    "grail.charms.upstream.versions:Form": (
        "grail.compat.charms:Form",
        "the properties of Version",
    ),
    "grail.charms.upstream.versions:Inputs": (
        "grail.compat.charms:Inputs",
        "the properties of Version",
    ),
    "grail.charms.upstream.versions:Values": (
        "grail.compat.charms:Values",
        "the properties of Version",
    ),
    "grail.connection.app_calls:AppCalls": "grail.connection.connection:Wallet",
    "grail.connection.app_calls:find_app": "grail.connection.find_app:find_app",
    "grail.connection.async_app:HALF": ("grail.compat.wallets:HALF", "5_000"),
    "grail.connection.fee_raise:raise_fee": ("grail.compat.wallets:raise_fee", "wallet.raise_fee"),
    "grail.connection.joining:MAX_ANSWER": "grail.connection.classmates:MAX_ANSWER",
    "grail.connection.outbox:Outbox": ("grail.compat.wallets:FirstOutbox", "session.outbox"),
    "grail.connection.rosters:guarded": ("grail.compat.wallets:guarded", "net.books"),
    "grail.connection.rosters:left_behind": ("grail.compat.wallets:left_behind", "net.books"),
    "grail.connection.rosters:move_all": ("grail.compat.wallets:move_all", "net.books"),
    "grail.client.app_escrows:MUCH": "grail.client.exchanges.sizes:MUCH",
    "grail.client.deposits:check_worthwhile": (
        "grail.compat.wallets:check_worthwhile",
        "grail.client.deposits.check_deposit_size",
    ),
    "grail.client.together.block:OF_THE_WHOLE": "grail.client.together.checks:OF_THE_WHOLE",
    "grail.client.founding:FEE_RATE": "grail.wallet.fee_rates:FEE_RATE",
    "grail.connection.connection:HIDDEN": "grail.connection.blocking_wallet:HIDDEN",
    "grail.connection.session:Apps": (
        "grail.compat.wallets:FirstApps",
        "grail.apps.shipped.shipped",
    ),
    "grail.connection.session:DUST_ROOM": (
        "grail.compat.wallets:DUST_ROOM",
        "grail.draft.draft.CARRIER",
    ),
    "grail.connection.session:FEE_RATE": ("grail.compat.wallets:FEE_RATE", "session.rate"),
    "grail.connection.session:Session": ("grail.compat.wallets:FirstSession", "net.session"),
    "grail.connection.swap:BLOCK_PAUSE": ("grail.compat.pools:BLOCK_PAUSE", "wallet.swap"),
    "grail.connection.swap:Intent": ("grail.compat.pools:Intent", "wallet.swap"),
    "grail.connection.swap:LAST_SECONDS": ("grail.compat.pools:LAST_SECONDS", "wallet.swap"),
    "grail.connection.swap:REBASES": ("grail.compat.pools:REBASES", "wallet.swap"),
    "grail.connection.swap:TIP_SECONDS": ("grail.compat.pools:TIP_SECONDS", "wallet.swap"),
    "grail.connection.swap:swap": ("grail.compat.pools:swap", "wallet.swap"),
    "grail.connection.unfinished:UnfinishedFolder": (
        "grail.compat.wallets:FirstUnfinishedFolder",
        "session.unfinished",
    ),
    "grail.connection.wallet:HasScript": "grail.wallet.payee:HasScript",
    "grail.connection.wallet:SLIPPAGE": "grail.user_input:SLIPPAGE",
    "grail.contract.compiler:circuit_digest": (
        "grail.compat.crypto:circuit_digest",
        "CompiledCircuit.digest",
    ),
    "grail.contract.ways:MAX_WAYS": "grail.contract.branches:MAX_WAYS",
    "grail.draft.sizes:quorum_witness": ("grail.compat.drafts:quorum_witness", "KEY_PATH"),
    "grail.exchange.pool:Move": ("grail.compat.pools:Move", "the wallet's methods for pools"),
    "grail.exchange.pool:adding": ("grail.compat.pools:adding", "the wallet's methods for pools"),
    "grail.exchange.pool:asset_id": (
        "grail.compat.pools:asset_id",
        "the wallet's methods for pools",
    ),
    "grail.exchange.pool:charms_of": (
        "grail.compat.pools:charms_of",
        "the wallet's methods for pools",
    ),
    "grail.exchange.pool:draft_create": (
        "grail.compat.pools:draft_create",
        "the wallet's methods for pools",
    ),
    "grail.exchange.pool:draft_move": (
        "grail.compat.pools:draft_move",
        "the wallet's methods for pools",
    ),
    "grail.exchange.pool:removing": (
        "grail.compat.pools:removing",
        "the wallet's methods for pools",
    ),
    "grail.exchange.pool:swapping": (
        "grail.compat.pools:swapping",
        "the wallet's methods for pools",
    ),
    "grail.node.http_line:NEW_CLASS_HINT": "grail_devnet.classroom:NEW_CLASS_HINT",
    "grail.native:BySeat": ("grail.compat.crypto:BySeat", "grail.crypto.frost"),
    "grail.native:FrostDealing": ("grail.compat.crypto:FrostDealing", "grail.crypto.frost"),
    "grail.native:FrostNonces": "grail.crypto.frost:Nonces",
    "grail.native:FrostResharing": ("grail.compat.crypto:FrostResharing", "grail.crypto.frost"),
    "grail.native:FrostShare": ("grail.compat.crypto:FrostShare", "grail.crypto.frost"),
    "grail.native:RawGroup": ("grail.compat.crypto:RawGroup", "grail.crypto.frost"),
    "grail.native:frost_aggregate": ("grail.compat.crypto:frost_aggregate", "grail.crypto.frost"),
    "grail.native:frost_check_group": (
        "grail.compat.crypto:frost_check_group",
        "grail.crypto.frost",
    ),
    "grail.native:frost_check_share": (
        "grail.compat.crypto:frost_check_share",
        "grail.crypto.frost",
    ),
    "grail.native:verify_input": ("grail.compat.crypto:verify_input", "verify_inputs"),
    "grail.operators.configuration:BEFORE_IT": "grail.requests.configuration:UNKNOWN_GUARD_PLACE",
    "grail.operators.evidence:Known": "grail.requests.evidence:KnownChain",
    "grail.portal:if_unheard": ("grail.compat.wallets:if_unheard", "once= in a payment"),
    "grail.requests.configuration:UNKNOWN_GUARD_PRECEDES": (
        "grail.requests.configuration:UNKNOWN_GUARD_PLACE"
    ),
    "grail.submission.fees_below:built": (
        "grail.compat.wallets:built",
        "Session.purse and Draft.fund",
    ),
    "grail.tls:trusted": ("grail.compat.crypto:trusted", "httpx.create_ssl_context"),
    "grail.wallet.payee:accounts": ("grail.compat.wallets:accounts", "net.wallets"),
    "grail_devnet.attacks:BEHIND": ("grail.compat.devnet:BEHIND", "wallet.steal"),
    "grail_devnet.attacks:LAG_PAUSE": ("grail.compat.devnet:LAG_PAUSE", "wallet.steal"),
    "grail_devnet.attacks:LAG_SECONDS": ("grail.compat.devnet:LAG_SECONDS", "wallet.steal"),
    "grail_devnet.attacks:verified": ("grail.compat.devnet:verified", "wallet.steal"),
    "grail_devnet.enclave_socket:ask_raw": ("grail.compat.devnet:ask_raw", "SocketTransport"),
    "grail_devnet.bootstrap.genesis:FEE_RATE": "grail.client.founding:FEE_RATE",
    "grail_devnet.genesis:statuses": ("grail.compat.devnet:statuses", "Devnet.status"),
    "grail_devnet.local.node:PATIENCE": ("grail.compat.devnet:PATIENCE", "a number of your own"),
    "grail_devnet.local.operators:UNLIMITED": (
        "grail.compat.devnet:UNLIMITED",
        "a number of your own",
    ),
    "grail_devnet.nursery:BIRTH_SECONDS": "grail_devnet.fork_server:START_SECONDS",
    "grail_devnet.nursery:Born": "grail_devnet.fork_server:ForkedHost",
    "grail_devnet.nursery:Nursery": "grail_devnet.fork_server:ForkServer",
    "grail_devnet.processes:Backend": "grail_devnet.processes:ProcessBackend",
    "grail_devnet.regtest:free_ports": ("grail.compat.devnet:free_ports", "it in a with statement"),
    "grail_devnet.startup:GRAIL_COIN": "grail_devnet.faucet:GRAIL_COIN",
    # the send path
    "grail.submission.claims:Claims": "grail.submission.coin_locks:CoinLocks",
    "grail.submission.fate:Fate": "grail.submission.status:TxStatus",
    "grail.submission.fate:Outlook": "grail.submission.status:LiveStatus",
    "grail.submission.fate:OVERTAKEN": "grail.submission.status:CONFLICTED",
    "grail.submission.network_access:NetworkAccess": "grail.submission.session:Session",
    "grail.submission.outbox:MAX_FILE": "grail.submission.records:MAX_SENT_FILE",
    "grail.submission.outbox:same_but_fee": "grail.payments.status:same_but_fee",
    "grail.submission.reserved:Reserved": (
        "grail.compat.payments:Reserved",
        "Outbox and coin_selection",
    ),
    "grail.submission.sender:Sender": (
        "grail.compat.payments:Sender",
        "AsyncWallet, or send with an Operation",
    ),
    "grail.submission.sender:finish_all": "grail.submission.recovery:retry_all",
    "grail.submission.sender:give_up_all": "grail.submission.recovery:cancel_all",
    "grail.submission.unfinished:Unfinished": "grail.submission.records:Outgoing",
    "grail.submission.unfinished:UnfinishedFolder": "grail.submission.records:OutgoingFolder",
    "grail.connection.async_app:Wish": ("grail.compat.payments:Wish", "AsyncDeployedApp.operation"),
    "grail.bitcoin.http_line:HttpLine": "grail.node.http_line:HttpNodeTransport",
    "grail.bitcoin.node:Line": "grail.node.node:NodeTransport",
    "grail.charms.history:Judge": "grail.protocol.charms.history:Validator",
    "grail.charms.history:Judged": "grail.protocol.charms.history:Validated",
    "grail.contract.description:DeadEnd": "grail.contract.description:FailingPath",
    "grail.contract.pooled_compiler:note_removing": (
        "grail.contract.pooled_compiler:trace_if_needed"
    ),
    "grail.contract.held:Running": "grail.contract.call:Call",
    "grail.contract.description:Way": "grail.contract.description:ExecutionPath",
    "grail.display:Shown": "grail.display:Renderable",
    "grail.page.access_checks:Gate": "grail.web.access_checks:AccessMiddleware",
    "grail.page.site:Sheet": "grail.web.site:PageResponse",
    "grail.page.site:Visit": "grail.web.site:PageRequest",
    "grail.roster.heartbeat:Ground": "grail.protocol.roster.heartbeat:SigningDomain",
    "grail.roster.liveness:Pulse": "grail.protocol.roster.liveness:LivenessTracker",
    "grail.sync_calls:Face": "grail.calls.sync_calls:SyncWrapper",
    "grail.wire:Most": "grail.wire:Max",
    "grail.wire:Rising": "grail.wire:SortedUnique",
    "grail.wire:Wired": "grail.wire:Serializable",
    "grail_devnet.local.node.line:MemoryLine": (
        "grail_devnet.local.node.transport:MemoryNodeTransport"
    ),
    "grail_enclave.host_calls:HostLine": "grail_enclave.system.host_calls:HostClient",
    "grail_host.app_shelf:AppShelf": "grail_host.storage.app_store:AppStore",
    "grail_host.enclave_line:EnclaveLine": "grail_host.runtime.enclave_client:EnclaveClient",
    "grail_host.enclave_line:SocketLine": "grail_host.runtime.enclave_client:SocketClient",
}

MEMBERS: dict[str, str | tuple[str, str]] = {
    "grail.rounds.closing:Closing.written": ("grail.compat.voting.closing:WRITTEN", LAPSE),
    "grail.rounds.closing:Closing.check_length": (
        "grail.compat.voting.closing:CHECK_LENGTH",
        LAPSE,
    ),
    "grail.rounds.closing:Closing.check": ("grail.compat.voting.closing:check", LAPSE),
    "grail.rounds.memory:Memory.spenders": ("grail.compat.voting.acceptor:spenders_in", LAPSE),
    "grail.rounds.memory:Memory.complete": ("grail.compat.voting.acceptor:complete", LAPSE),
    "grail.rounds.memory:Memory.close": ("grail.compat.voting.acceptor:close", LAPSE),
    "grail.apps.pool.quotes:PoolPort.charms": (
        "grail.compat.pools:port_charms",
        "the wallet's methods for pools",
    ),
    "grail.apps.pool.quotes:PoolState.asset_a": (
        "grail.compat.pools:OldPoolState.asset_a",
        "PoolPort",
    ),
    "grail.apps.pool.quotes:PoolState.asset_b": (
        "grail.compat.pools:OldPoolState.asset_b",
        "PoolPort",
    ),
    "grail.apps.pool.quotes:PoolState.charm": ("grail.compat.pools:OldPoolState.charm", "PoolPort"),
    "grail.apps.pool.quotes:PoolState.from_charm": (
        "grail.compat.pools:OldPoolState.from_charm",
        "PoolPort",
    ),
    "grail.apps.pool.quotes:PoolState.from_charms": (
        "grail.compat.pools:OldPoolState.from_charms",
        "PoolPort",
    ),
    "grail.apps.pool.quotes:PoolState.min_lp": (
        "grail.compat.pools:OldPoolState.min_lp",
        "grail.apps.pool.rules.LOCKED",
    ),
    "grail.apps.pool.quotes:PoolState.since": ("grail.compat.pools:OldPoolState.since", "PoolPort"),
    "grail.apps.pool.quotes:ShareQuote.private": (
        "grail.compat.pools:private",
        "the wallet's methods for pools",
    ),
    "grail.apps.pool.quotes:SwapQuote.private": (
        "grail.compat.pools:private",
        "the wallet's methods for pools",
    ),
    "grail.apps.zkbtc.deposit:Deposit.contract": "context.zkbtc",
    "grail.apps.zkbtc.deposit:Deposit.owner_script": "terms.owner_script",
    "grail.apps.zkbtc.deposit:Deposit.row": "terms.row",
    "grail.apps.zkbtc.deposit:Deposit.user_key": "terms.user_key",
    "grail.bitcoin.spv:Inclusion.from_value": "from_fields",
    "grail.bitcoin.spv:Inclusion.to_value": "fields",
    "grail.charms.case:CheckedContract.standing": ("grail.compat.charms:standing", "action"),
    "grail.charms.case:SpellCase.entries": (
        "grail.compat.charms:OldSpellCase.entries",
        "prevouts or outputs",
    ),
    "grail.charms.case:SpellCase.payload": (
        "grail.compat.charms:OldSpellCase.payload",
        "grail.protocol.charms.envelope",
    ),
    "grail.charms.case:SpellCase.spell_output": (
        "grail.compat.charms:OldSpellCase.spell_output",
        "grail.protocol.charms.envelope",
    ),
    "grail.charms.case:SpellCase.standing": (
        "grail.compat.charms:OldSpellCase.standing",
        "needs_action",
    ),
    "grail.charms.case:SpellCase.statements": "acting",
    "grail.charms.fact_list:Action.shape": ("grail.compat.charms:shape", "the action itself"),
    "grail.charms.index:CharmIndex.charms": (
        "grail.compat.charms:OldCharmIndex.charms",
        "index.unconfirmed([])",
    ),
    "grail.charms.index:CharmIndex.coin": (
        "grail.compat.charms:OldCharmIndex.coin",
        "index.unconfirmed([])",
    ),
    "grail.charms.index:CharmIndex.known": (
        "grail.compat.charms:OldCharmIndex.known",
        "index.unconfirmed([])",
    ),
    "grail.charms.index:CharmIndex.outpoints": (
        "grail.compat.charms:OldCharmIndex.outpoints",
        "index.unconfirmed([])",
    ),
    "grail.charms.index:CharmIndex.unspent": (
        "grail.compat.charms:OldCharmIndex.unspent",
        "index.unconfirmed([])",
    ),
    "grail.charms.roster_record:Record.at": ("grail.compat.charms:OldRecord.at", "Record.epochs"),
    "grail.charms.roster_record:Record.reign": (
        "grail.compat.charms:OldRecord.reign",
        "Record.epoch",
    ),
    "grail.charms.roster_record:Record.reigns": (
        "grail.compat.charms:OldRecord.reigns",
        "Record.epochs",
    ),
    "grail.charms.roster_record:Record.ruling": (
        "grail.compat.charms:OldRecord.ruling",
        "Record.deciding",
    ),
    "grail.charms.upstream.versions:Version.form": (
        "grail.compat.charms:OldVersion.form",
        "its properties",
    ),
    "grail.charms.upstream.versions:Version.retired": (
        "grail.compat.charms:OldVersion.retired",
        "last_height",
    ),
    "grail.connection.unfinished:Unfinished.taken": "units_received",
    "grail.contract.action_spec:ActionSpec.described": (
        "grail.compat.charms:described",
        "the spec itself",
    ),
    "grail.contract.values:Number.left_over": ("_left_over", "rounded_up()"),
    "grail.draft.assembled:Assembled.check_private": (
        "grail.compat.drafts:check_private",
        "Assembled.prove",
    ),
    "grail.operators.evidence:DeployRecord.from_value": "from_fields",
    "grail.operators.evidence:DeployRecord.raw": "tx",
    "grail.operators.evidence:DeployRecord.to_value": "fields",
    "grail.operators.evidence:HistoryPart.from_value": "from_fields",
    "grail.operators.evidence:HistoryPart.to_value": "fields",
    "grail.operators.evidence:SigningRequest.from_value": "from_fields",
    "grail.operators.evidence:SigningRequest.to_value": "fields",
    "grail.operators.evidence:TxEvidence.from_value": "from_fields",
    "grail.operators.evidence:TxEvidence.to_value": "fields",
    "grail.sync_calls:Portal.iterate": ("grail.compat.wallets:iterate", "Portal.call"),
    "grail.submission.apps:Apps.all": ("grail.compat.wallets:all_apps", "Apps.bundles"),
    "grail.submission.outbox:Outbox.spoken_for": "held_for_resend",
    "grail.submission.session:Session.ask": "submit",
    "grail.submission.session:Session.begun": (
        "grail.compat.wallets:OldSession.begun",
        "a wallet's call again",
    ),
    "grail.submission.session:Session.forget": (
        "grail.compat.wallets:OldSession.forget",
        "wallet.give_up",
    ),
    "grail.submission.session:Session.overtaken": (
        "grail.compat.wallets:OldSession.overtaken",
        "net.fate",
    ),
    "grail.submission.session:Session.publish_own": (
        "grail.compat.wallets:OldSession.publish_own",
        "Session.complete",
    ),
    "grail.submission.session:Session.published": (
        "grail.compat.wallets:OldSession.published",
        "Session.complete",
    ),
    "grail.submission.session:Session.submit_signed": (
        "grail.compat.wallets:OldSession.submit_signed",
        "Session.complete",
    ),
    "grail.submission.session:Session.transport": (
        "grail.compat.wallets:OldSession.transport",
        "Session.ranked",
    ),
    "grail.submission.session:Session.vault_for": (
        "grail.compat.wallets:OldSession.vault_for",
        "Session.vault",
    ),
    "grail.submission.session:Session.vault_of": (
        "grail.compat.wallets:OldSession.vault_of",
        "Session.vault",
    ),
    "grail.wallet.ledger:Ledger.known": "ever_seen",
    "grail.wallet.ledger:Ledger.seen": "is_live",
    "grail_devnet.faucet:Coin.held": "output",
    "grail_enclave.nsm:Module.lock_below": ("grail.compat.crypto:lock_below", "Module.lock"),
    # the send path
    "grail.submission.coin_locks:CoinLocks.claiming": "lock",
    "grail.submission.coin_locks:CoinLocks.claimed": "locked",
    "grail.submission.outbox:Outbox.keep": "save",
    "grail.submission.outbox:Outbox.tend": "rebroadcast",
    "grail.submission.outbox:Outbox.fate": ("grail.compat.payments:fate", "Outbox.status"),
    "grail.submission.outbox:Outbox.replacement": (
        "grail.compat.payments:replacement",
        "Outbox.status",
    ),
    "grail.submission.records:OutgoingFolder.keep": "save",
    "grail.submission.records:OutgoingFolder.of": (
        "grail.compat.payments:of",
        "Outbox.find_pending",
    ),
    "grail.submission.session:Session.claims": (
        "grail.compat.payments:OldSession.claims",
        "Session.outbox.locks",
    ),
    "grail.submission.session:Session.once": (
        "grail.compat.payments:OldSession.once",
        "Outbox.get_by_key",
    ),
    "grail.submission.session:Session.reserved": (
        "grail.compat.payments:OldSession.reserved",
        "Outbox and coin_selection",
    ),
    "grail.submission.session:Session.finish_earlier": (
        "grail.compat.payments:OldSession.finish_earlier",
        "recovery.resume_call",
    ),
    "grail.submission.session:Session.take_key": (
        "grail.compat.payments:OldSession.take_key",
        "send.lock_idempotency_key",
    ),
    "grail.submission.session:Session.earlier": (
        "grail.compat.payments:OldSession.earlier",
        "wallet.earlier",
    ),
    "grail.submission.session:Session.has_paid": (
        "grail.compat.payments:OldSession.has_paid",
        "recovery.has_paid",
    ),
    "grail.submission.session:Session.retry": (
        "grail.compat.payments:OldSession.retry",
        "recovery.finish_pending",
    ),
    "grail.submission.session:Session.retry_while_busy": (
        "grail.compat.payments:OldSession.retry_while_busy",
        "send.retry_while_coins_locked",
    ),
    "grail.submission.session:Session.in_names": (
        "grail.compat.payments:OldSession.in_names",
        "signing.add_operator_names",
    ),
    "grail.submission.session:Session.named": (
        "grail.compat.payments:OldSession.named",
        "NetworkFile.named",
    ),
    "grail.submission.session:Session._prepared": (
        "grail.compat.payments:OldSession.prepared",
        "signing.prepare_request",
    ),
    "grail.connection.async_app:AsyncDeployedApp.carry_out": (
        "grail.compat.payments:carry_out",
        "AsyncDeployedApp.operation and send",
    ),
    "grail.connection.wallet:AsyncWallet.carry_out": (
        "grail.compat.payments:Sender.carry_out",
        "send with an Operation",
    ),
}

ARGUMENTS: dict[str, tuple[str, str]] = {
    "grail.apps.pool.quotes:PoolState": (
        "grail.compat.pools:pool_state",
        "PoolState(a, b, lp, fee)",
    ),
    "grail.apps.pool.quotes:ShareQuote": (
        "grail.compat.pools:share_quote",
        "ShareQuote(shares, a, b)",
    ),
    "grail.apps.zkbtc.deposit:Deposit": ("grail.compat.drafts:deposit", "Deposit.of"),
    "grail.charms.fact_list:automatic": (
        "grail.compat.charms:automatic",
        "automatic(action, kinds, refs)",
    ),
    "grail.charms.fact_list:read_facts": (
        "grail.compat.charms:read_facts",
        "read_facts(value, action, kinds)",
    ),
    "grail.charms.fact_list:width": ("grail.compat.charms:width", "width(fact, action)"),
    "grail.charms.history:Judge.judge": ("grail.compat.charms:judge", "it without confirmed="),
    "grail.charms.roster_record:Record": ("grail.compat.charms:record", "Record(zkbtc, epochs)"),
    "grail.charms.roster_record:Record.extended": (
        "grail.compat.charms:extended",
        "it with a roster",
    ),
    "grail.charms.rules:correct": ("grail.compat.charms:correct", "it without a height"),
    "grail.charms.rules:to_prove": ("grail.compat.charms:to_prove", "it without a height"),
    "grail.charms.upstream.versions:Version": ("grail.compat.charms:version", "it without a form"),
    "grail.connection.app_escrows:place": ("grail.compat.wallets:place", "wallet.place"),
    "grail.connection.app_escrows:take_back": (
        "grail.compat.wallets:take_back",
        "wallet.take_back",
    ),
    "grail.connection.deposits:Terms": ("grail.compat.wallets:terms", "Terms(store, wallet)"),
    "grail.connection.views:pool_view": ("grail.compat.wallets:pool_view", "net.pool"),
    "grail.connection.views:spell_view": ("grail.compat.wallets:spell_view", "net.spell"),
    "grail.connection.wallet:AsyncWallet": ("grail.compat.wallets:wallet", "it without labels"),
    "grail.connection.wallet:AsyncWallet.made": (
        "grail.compat.wallets:made",
        "made(receipt, app.vk, name)",
    ),
    "grail.draft.assembled:Context.guard": ("grail.compat.drafts:guard", "guard(contract)"),
    "grail.native:sighash_taproot": (
        "grail.compat.crypto:sighash_taproot",
        "grail.bitcoin.tx.sighash",
    ),
    "grail.submission.apps:Apps": ("grail.compat.wallets:apps", "grail.apps.shipped.shipped"),
    "grail.submission.session:Session.complete": (
        "grail.compat.wallets:complete",
        "it without the units received",
    ),
    "grail.submission.unfinished:Unfinished": (
        "grail.compat.wallets:unfinished",
        "units_received=",
    ),
    "grail.wallet.names:Labels": ("grail.compat.wallets:labels", "Labels(store, zkbtc)"),
    "grail_devnet.bitcoind_binary:find": ("grail.compat.devnet:find", "made(release_url=)"),
    "grail_devnet.bitcoind_process:check_fit": ("grail.compat.devnet:check_fit", "it with a Coin"),
    "grail_devnet.bitcoind_process:wait_until_up": (
        "grail.compat.devnet:wait_until_up",
        "it with a backend",
    ),
    "grail_devnet.bitcoind_process:wait_until_whole": (
        "grail.compat.devnet:wait_until_whole",
        "it without seconds",
    ),
    "grail_devnet.nsm.module:EmulatedModule.answer": (
        "grail.compat.devnet:answer",
        "answer(request)",
    ),
}
