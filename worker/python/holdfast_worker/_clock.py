"""The clock by which leases are measured."""

import sys
import time


def now() -> float:
    """Return seconds by a clock that cannot be set, and also runs while the machine sleeps."""
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    elif sys.platform == "darwin":
        return time.clock_gettime(time.CLOCK_MONOTONIC_RAW)
    else:
        return time.monotonic()
