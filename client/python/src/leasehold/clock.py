"""The client's only clock. It avoids `time.monotonic`, which tests replace while the servers keep real time."""

import time

# The first clock is Linux's. The others are what `time.monotonic` reads on macOS and BSD. Windows has none of them.
_NAMES = ("CLOCK_BOOTTIME", "CLOCK_UPTIME_RAW", "CLOCK_MONOTONIC")
_CLOCK: int | None = next((getattr(time, name) for name in _NAMES if hasattr(time, name)), None)


def real_time() -> float:
    """Return monotonic time that includes suspension of the machine, where the system offers that."""
    return time.monotonic() if _CLOCK is None else time.clock_gettime(_CLOCK)
