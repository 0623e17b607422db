"""A process does not go on without a protection that the kernel has refused."""

import sys
from unittest.mock import patch

import pytest

from grail.errors import Unavailable
from grail_enclave.system.hardening import end_with_parent


@pytest.mark.skipif(sys.platform != "linux", reason="prctl is Linux's")
def test_D18_a_process_that_cannot_end_with_its_parent_says_so():
    with patch("ctypes.CDLL") as libc:
        libc().prctl.return_value = -1
        with pytest.raises(Unavailable):
            end_with_parent()
