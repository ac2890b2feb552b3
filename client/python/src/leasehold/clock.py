"""The client's only clock. It avoids `time.monotonic`, which tests replace while the servers keep real time."""

import time

# The first two clocks keep counting during a suspension, on Linux and on macOS respectively. The third is
# for other Unix systems. Windows has none of them.
_NAMES = ("CLOCK_BOOTTIME", "CLOCK_MONOTONIC_RAW", "CLOCK_MONOTONIC")
_CLOCK: int | None = next((getattr(time, name) for name in _NAMES if hasattr(time, name)), None)


def real_time() -> float:
    """Return monotonic time that includes suspension of the machine, where the system offers that."""
    return time.monotonic() if _CLOCK is None else time.clock_gettime(_CLOCK)
