"""The settings of an operator's host, the untrusted process beside its enclave.

They do not affect what the enclave decides.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Sequence
from pathlib import Path
from urllib.parse import urlsplit

import msgspec

from grail.errors import InvalidInput
from grail.protocol.requests.apps import Sizes

LOOPBACK = "127.0.0.1"
"""The only address at which a host listens, unless `public` or `metrics` names one (threat D4)."""

MIN_TOKEN_LENGTH = 32
"""Minimum number of characters of an access token: 128 bits in hex."""

METRICS_PORT = 9_464

APP_MEGABYTES = Sizes(bundles=1_000, descriptions=20_000, keys=50_000)
"""Default rooms for the files of apps."""

KEYSTORE_MEGABYTES = 2
"""Default quota of an access token in the keystore, which has room for 67 MB."""


class NodeSettings(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The operator's own Bitcoin node: its RPC server's URL, and the path of its cookie file."""

    url: str
    cookie: str


class PeerSettings(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Another operator's host. `key` is its enclave's key; if empty, that host is asked for it.

    `certificate` is the path of the host's TLS certificate (PEM), if that is self-signed.
    """

    url: str
    token: str
    key: str = ""
    certificate: str = ""

    def __repr__(self) -> str:
        return f"PeerSettings(url={self.url!r}, token=<secret>)"


class KeySettings(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The operator's key in AWS KMS, which encrypts the records of its enclave.

    - `credentials`: the path of a file that `aws configure export-credentials --format process`
      wrote
    - `server`: address and port of AWS KMS, the key service
    - `root`: the path of the key service's root certificate. Only a devnet needs it
    """

    arn: str
    credentials: str
    server: str
    root: str = ""


class PublicSettings(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The settings of a host that anybody may call.

    See docs/internals/protocol.md, "Who may call a host".

    - `url`: the URL at which others reach the host. Behind a load balancer, its port may differ
      from the port at which the host listens
    - `address`: the IP address at which the host listens. `::` means all of IPv4 and IPv6
    - `key`, `certificate`: the paths of the host's TLS key and certificate (PEM)
    - `proxies`: the addresses or networks of HTTP proxies in front of the host. Only their header
      `X-Forwarded-For` is read
    - `requests`, `megabytes`: the quota per minute of each IP address without a token. Answers
      count too
    """

    url: str
    address: str = "0.0.0.0"  # noqa: S104 -- a public host is meant to be reached
    key: str = ""
    certificate: str = ""
    proxies: tuple[str, ...] = ()
    requests: int = 3_000
    megabytes: int = 300

    @property
    def hostname(self) -> str:
        """The host name in `url`, as a client writes it into the header `Host`."""
        return (urlsplit(self.url).hostname or "").encode("idna").decode()

    def check(self) -> None:
        """Raise `InvalidInput` unless a host can listen with these settings."""
        try:
            is_local = ipaddress.ip_address(self.address).is_loopback
            for proxy in self.proxies:
                ipaddress.ip_network(proxy)
            scheme, name = urlsplit(self.url).scheme, self.hostname
        except ValueError as exc:
            raise InvalidInput(f"public: {exc}") from exc
        if scheme not in ("http", "https") or not name:
            raise InvalidInput(
                f"public.url: got {self.url[:200]!r}, expected one like https://host.example.org"
            )
        if bool(self.key) != bool(self.certificate):
            raise InvalidInput("public: set both key and certificate, or neither")
        if self.key and scheme != "https":
            raise InvalidInput("public.url: a host with a certificate needs an https:// URL")
        if not (self.key or self.proxies or is_local):
            raise InvalidInput(
                f"public: a host at {self.address} without TLS would show its peers' tokens",
                hint="set `key` and `certificate`, or list the TLS proxy in `proxies`",
            )
        if min(self.requests, self.megabytes) < 1:
            raise InvalidInput("public: quotas must be above zero")


class MetricsSettings(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Where Prometheus reads the metrics, and its bearer token (docs/how-to/monitoring.md)."""

    token: str
    address: str = LOOPBACK
    port: int = METRICS_PORT

    def __repr__(self) -> str:
        return f"MetricsSettings(address={self.address!r}, port={self.port}, token=<secret>)"

    def check(self, api_port: int, api_tokens: Sequence[str]) -> None:
        """Raise `InvalidInput` unless only Prometheus could read the metrics there."""
        try:
            ipaddress.ip_address(self.address)
        except ValueError as exc:
            raise InvalidInput(f"metrics.address: {exc}") from exc
        if not 0 < self.port < 1 << 16 or self.port == api_port:
            raise InvalidInput(
                f"metrics.port: got {self.port}, expected a port other than the API's"
            )
        if len(self.token) < MIN_TOKEN_LENGTH or self.token in api_tokens:
            raise InvalidInput(
                f"metrics.token: expected at least {MIN_TOKEN_LENGTH} characters, "
                "different from the API's tokens",
                hint="generate one with `openssl rand -hex 16`",
            )


class Settings(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The settings file of a host, in JSON. Other names than these are refused.

    socket          address at which the enclave listens: a path, or `vsock:CID:PORT` on Nitro
    calls           address at which the enclave calls its host, to reach `store` and key service
    port            port of the API: on 127.0.0.1, or on the address in `public`
    public          lets strangers call the host (`PublicSettings`)
    metrics         lets Prometheus read the host's metrics (`MetricsSettings`)
    token, tokens   access tokens, each with its own quota. Give the other operators' hosts a
                    token that no wallet uses. A public host needs none: `token` may be ""
    configuration   path of the enclave's configuration
    node            the operator's own Bitcoin node
    peers           the hosts of all operators in any order; may include this host
    requests, megabytes
                    quota per minute for each token and IP address. It applies separately to votes,
                    to links between enclaves, and to all other requests
    keystore_megabytes
                    what each token may add to the keystore in 30 days, and all strangers together
    finish_after    seconds before the host publishes a transaction that its user did not publish
    journal         folder of the transactions that the host has to finish. Without it, a restarted
                    host does not know them
    bundles         paths of apps' bundles. An operator who joins needs the bundle of zkBTC
    cut             file with the URLs of hosts that cannot be reached, for tests
    apps            folder of the apps that the host serves to wallets
    app_bundles_megabytes, app_descriptions_megabytes, app_keys_megabytes
                    the rooms for these apps. A full room refuses new files, and deletes none
    removed_apps    vks in hex. The host deletes and refuses their descriptions and keys
    files           folder of further files that the host serves, each named by its SHA-256 in hex:
                    the charter, and the proving keys of zkBTC, the token and the pool
    store           the enclave's encrypted records: an SQLite file, or a `postgresql://` address
    key             KMS key that encrypts these records. A change applies when the enclave restarts
    earlier_keys    other keys with which records may still be encrypted
    zone            this machine's data centre, if the operator uses several. One machine works, and
                    another takes over after `takeover_after` seconds of silence
                    (docs/how-to/failover.md)
    """

    socket: str
    port: int
    token: str
    node: NodeSettings
    configuration: str
    peers: tuple[PeerSettings, ...] = ()
    requests: int = 6_000
    megabytes: int = 2_000
    finish_after: float = 5.0
    journal: str = ""
    bundles: tuple[str, ...] = ()
    cut: str = ""
    apps: str = ""
    calls: str = ""
    store: str = ""
    key: KeySettings | None = None
    earlier_keys: tuple[KeySettings, ...] = ()
    tokens: tuple[str, ...] = ()
    zone: str = ""
    takeover_after: float = 5.0
    keystore_megabytes: int = KEYSTORE_MEGABYTES
    public: PublicSettings | None = None
    files: str = ""
    app_keys_megabytes: int = APP_MEGABYTES.keys
    metrics: MetricsSettings | None = None
    app_bundles_megabytes: int = APP_MEGABYTES.bundles
    app_descriptions_megabytes: int = APP_MEGABYTES.descriptions
    removed_apps: tuple[str, ...] = ()

    @property
    def app_megabytes(self) -> Sizes:
        """The capacities for apps' bundles, descriptions and keys."""
        return Sizes(
            self.app_bundles_megabytes, self.app_descriptions_megabytes, self.app_keys_megabytes
        )

    @property
    def address(self) -> str:
        """The IP address at which the host listens."""
        return LOOPBACK if self.public is None else self.public.address

    @property
    def local_url(self) -> str:
        """The URL at which programs on the host's own machine reach it."""
        scheme = "https" if self.public is not None and self.public.key else "http"
        address = ipaddress.ip_address(self.address)
        name = LOOPBACK if address.is_unspecified else str(address)
        return f"{scheme}://{f'[{name}]' if ':' in name else name}:{self.port}"

    def __repr__(self) -> str:
        return f"Settings(port={self.port}, socket={self.socket!r}, token=<secret>)"


def read_settings(path: Path) -> Settings:
    """Read a settings file. Raises `InvalidInput`, whose text never contains a token."""
    try:
        settings = msgspec.json.decode(path.read_bytes(), type=Settings)
    except OSError as exc:
        raise InvalidInput(f"settings {path}: {exc.strerror}") from exc
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as exc:
        # The file may contain a token, so the error does not quote it.
        reason = exc if isinstance(exc, msgspec.DecodeError) else "not JSON in UTF-8"
        raise InvalidInput(f"settings {path}: {reason}") from exc
    try:
        check_settings(settings)
    except InvalidInput as exc:
        raise InvalidInput(f"settings {path}: {exc}", hint=exc.hint) from exc
    return settings


def check_settings(settings: Settings) -> None:
    """Raise `InvalidInput` unless a host can run with these settings."""
    tokens = [settings.token, *settings.tokens]
    if settings.public is not None:
        settings.public.check()
        tokens = tokens if settings.token else tokens[1:]
    if any(len(token) < MIN_TOKEN_LENGTH for token in tokens):
        raise InvalidInput(f"a token has fewer than {MIN_TOKEN_LENGTH} characters")
    if not 0 < settings.port < 1 << 16:
        raise InvalidInput(f"port {settings.port} is out of range")
    if settings.metrics is not None:
        settings.metrics.check(settings.port, tokens)
    times = settings.finish_after, settings.takeover_after
    quotas = settings.requests, settings.megabytes, settings.keystore_megabytes
    if min(*quotas, *settings.app_megabytes) < 1 or min(times) <= 0:
        raise InvalidInput("quotas and times must be above zero")
    for vk in settings.removed_apps:
        if not re.fullmatch("[0-9a-fA-F]{64}", vk):
            raise InvalidInput(f"removed_apps: got {vk[:80]!r}, expected a vk of 64 hex digits")
    if len({bool(settings.calls), bool(settings.store), settings.key is not None}) != 1:
        raise InvalidInput("set all of calls, store and key, or none of them")
    if settings.zone and not settings.store:
        raise InvalidInput(
            f"zone {settings.zone[:60]!r} is set without a store",
            hint="set `calls`, `store` and `key`: the machines of one operator share a store",
        )
