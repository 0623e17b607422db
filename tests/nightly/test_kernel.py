"""The enclave's kernel: built twice, and compared option by option with AWS's own one."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from grail_devnet.image import kernel, nitro

pytestmark = [pytest.mark.nightly, pytest.mark.long]

RECIPE = nitro.ROOT / "enclave/image"

AWS = nitro.ROOT / "build/eif/aws-kernel.config"
FROM = (
    "https://raw.githubusercontent.com/aws/aws-nitro-enclaves-sdk-bootstrap/f718dea/kernel/"
    "microvm-kernel-config-x86_64"
)

LACKS = {
    "has no network but vsock": r"""
        (BRIDGE|DCB|DNS|DST|ETHTOOL|FAILOVER|FIB|GRO|INET|IP|IP6|IPV6|LLC|LWTUNNEL|MPLS|NETDEVICES|NETFILTER
        |NETLABEL|NF|PACKET|STP|STREAM|SYN|TCP|TUN|VETH|XFRM)(_\w+)?
        NET_(CLS|CORE|[EX]GRESS|EMATCH|FAILOVER|HANDSHAKE|INGRESS|PTP|SCH|SOCK)\w* NETWORK_(PHY|SECMARK)\w*
        CONNECTOR DEFAULT_CUBIC PAGE_POOL SKB_EXTENSIONS UNIX_SCM VSOCKETS_(DIAG|LOOPBACK)""",
    "has its files in memory, and writes none": r"""
        (BLOCK|BUFFER|CONFIGFS|EXT4|FS|GRACE|HUGETLB|HUGETLBFS|ISCSI|JBD2|LOCKD|NFS|OVERLAY|PARTITION|PNFS|PROC
        |PSTORE|QUOTA|QUOTACTL|RD|ROOT|RPCSEC|SCSI|SQUASHFS|SUNRPC|SWAP|SYSCTL|ZBUD|ZPOOL|ZSWAP)(_\w+)?
        BLK_(?!DEV_INITRD)\w+ DEVTMPFS_MOUNT THP_SWAP TMPFS_\w+ ([DI]|FA|FS)NOTIFY\w*""",
    "is one process, and starts no other": r"""
        (AUDIT|AUDITSYSCALL|BSD|CFS|CGROUP|CGROUPS|COMPAT|CPUSETS|CROSS|FAIR|IA32|MEMCG|NAMESPACES|POSIX_MQUEUE
        |RT|SYSVIPC|TASK|TASKS|TASKSTATS|UEVENT)(_\w+)?
        \w+_NS BINFMT_MISC FREEZER OLD_SIGSUSPEND3 PAGE_COUNTER PREEMPT(ION|_(BUILD|COUNT|DYNAMIC|RCU))
        SCHED_(AUTOGROUP|INFO|MM_CID) SOCK_CGROUP_DATA UID16""",
    "uses ciphers and keys of its own": r"""
        (ASN1|ASYMMETRIC|CLZ|CRYPTO|ENCRYPTED|INTEGRITY|KEYS|MPILIB|OID|PERSISTENT|PKCS7|SYSTEM|X509)(_\w+)?""",
    "gives nobody a way into the kernel": r"""
        (AIO|ASM_MODVERSIONS|BPF|CORE|COREDUMP|CRASH|DETECT|DEVMEM|DEVPORT|DYNAMIC|ELF|FRAME|HARDLOCKUP|IO_URING
        |KALLSYMS|KEXEC|KPROBES|KRETPROBES?|LOCKUP|MAGIC|MODIFY|MODULES?|MODVERSIONS|OPTPROBES|PERCPU|PROFILING
        |PTE|RELAY|RETHOOK|RUNTIME|SECURITY|SECURITYFS|SLUB_DEBUG|SOFTLOCKUP|STACK|STACKDEPOT|STACKTRACE|STRIP
        |UNWINDER|USERFAULTFD|WQ)(_\w+)?
        DEBUG_(FS|LIST|MEMORY|MISC|SECTION)\w* DEFAULT_SECURITY_SELINUX FW_(CACHE|LOADER_DEBUG) PRINTK_TIME
        STRICT_(DEVMEM|MODULE_RWX) X86_(16BIT|CPUID|ESPFIX64|IOPL_IOPERM|MSR|VSYSCALL_EMULATION)""",
    "has no such device": r"""
        (AMD|AUXDISPLAY|BALLOON|CHARLCD|COMMON|CONSOLE|DUMMY|HIBERNAT\w+|HID|HIDRAW|HVC|I2C|INPUT|INTEL|IOMMU|KSM
        |LEGACY|MAILBOX|MEDIA|MEMORY|MHP|NUMA|PCC|PCI|PCIEASPM|PM|POWER|PPS|PTP|RAS|STAGING|SYNC|THERMAL
        |TRANSPARENT|UNIX98|V4L2|VGA|VIDEO|VIRT|VMGENID|VT)(_\w+)?
        ACPI_\w+ CONTIG_ALLOC CPU_(FREQ|IDLE_GOV_LADDER)\w* HW_(CONSOLE|RANDOM_VIRTIO) NO_HZ PAGE_REPORTING
        PARAVIRT_TIME_ACCOUNTING PERF_EVENTS_INTEL_\w+ SCHED_MC_PRIO SERIAL_(8250_(DWL|EX|LP|MI|PC|PE)|DEV)\w+
        SLAB_MERGE_DEFAULT VIRTIO_(BALLOON|BLK|CONSOLE|NET)
        X86_(64_ACPI|BOOTPARAM|CHECK|INTEL_PSTATE|PKG_TEMP|REROUTE|THERMAL)\w*""",
    "is built by another compiler, from a newer Linux, which names or derives them itself": r"""
        (ARCH|AS|CC|GCC|GENERIC|HAVE|NEED|USE)_\w+
        ASSOCIATIVE_ARRAY BASE_FULL BINARY_PRINTF CALL_DEPTH_TRACKING CLOCKSOURCE_VALIDATE_LAST_CYCLE
        CPU_(IBPB|IBRS|SRSO|UNRET)\w* (CRC|DECOMPRESS)_\w+ CRC16 DMA_(OPS|SHARED_BUFFER) IO_WQ IRQ_(MSI_IOMMU|POLL)
        LIBCRC32C (LZ4|LZO|XZ|ZLIB|ZSTD)_\w+ PAGE_TABLE_ISOLATION RATIONAL RETHUNK RETPOLINE SBITMAP SGL?_\w+
        UNINLINE_SPIN_UNLOCK XARRAY_MULTI XXHASH""",
}
"""Options that AWS's kernel has and this one has not, each with its reason: an enclave ..."""


@pytest.fixture(scope="module")
def built() -> tuple[Path, Path]:
    """Debian's tools and the kernel, as `make eif` has them."""
    return nitro.prepare_tools_and_kernel(RECIPE, print, snapshots=None)


def test_U2_the_kernel_has_the_same_bytes_when_it_is_built_again(
    built: tuple[Path, Path], tmp_path: Path
) -> None:
    tools, linux = built
    (tmp_path / "packages").symlink_to(linux.with_name("packages"))
    again = kernel.build_kernel(tools, RECIPE, tmp_path, print, snapshots=None)
    for name in ("bzImage", "config"):
        assert (again / name).read_bytes() == (linux / name).read_bytes()


def test_the_kernel_has_each_option_of_awss_or_a_reason_why_not(
    built: tuple[Path, Path],
) -> None:
    if not AWS.exists():
        pytest.skip(f"AWS's configuration is missing: put {FROM} into {AWS}")
    own = kernel.parse_kernel_config((built[1] / "config").read_text())
    theirs = [
        name for name, value in kernel.parse_kernel_config(AWS.read_text()).items() if value in "ym"
    ]
    assert len(theirs) == 1_271
    lacks = {name for name in theirs if own.get(name, "n") == "n"}
    explained = set()
    for words in LACKS.values():
        for word in re.sub(r"\s*\|", "|", words).split():
            known = {name for name in lacks if re.fullmatch(word, name)}
            assert known, f"{word}: this kernel has all of these"
            explained |= known
    assert lacks == explained
