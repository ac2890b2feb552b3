"""Measures how fast one process acquires and releases leases, with one caller and with 64.

It uses the cluster that LEASEHOLD_SERVER names, or the local cluster. The optional argument is the number of further
leases that the client holds meanwhile. docs/PERFORMANCE.md has the command and the results.
"""

import asyncio
import statistics
import sys
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import leasehold

CALLERS = (1, 64)
ROUNDS = 5
ROUND_SECONDS = 2.0

# A caller repeats its cycle under a name until a point in time, and returns the number of cycles.
Caller = Callable[[str, float], Awaitable[int]]


async def measure(title: str, prefix: str, caller: Caller) -> None:
    """Print the medians of several rounds, after one round that opens the connections."""
    for callers in CALLERS:
        rates, costs = [], []
        for _ in range(1 + ROUNDS):
            begun, used = time.monotonic(), time.process_time()
            cycles = sum(
                await asyncio.gather(*(caller(f"{prefix}/{i}", begun + ROUND_SECONDS) for i in range(callers)))
            )
            rates.append(cycles / (time.monotonic() - begun))
            costs.append((time.process_time() - used) / cycles)
        rate, cost = statistics.median(rates[1:]), statistics.median(costs[1:])
        print(f"{title}, callers={callers}: {rate:.0f} cycles/s, {cost * 1000:.2f} ms of processor time per cycle")


async def repeat_in_task(client: leasehold.AsyncClient, name: str, until: float) -> int:
    cycles = 0
    while time.monotonic() < until:
        async with client.lease(name):
            cycles += 1
    return cycles


async def repeat_in_thread(client: leasehold.Client, pool: ThreadPoolExecutor, name: str, until: float) -> int:
    def repeat() -> int:
        cycles = 0
        while time.monotonic() < until:
            with client.lease(name):
                cycles += 1
        return cycles

    return await asyncio.wrap_future(pool.submit(repeat))


async def main(held: int) -> None:
    prefix = f"benchmark/{time.time_ns()}"
    async with leasehold.AsyncClient() as async_client:
        for i in range(held):
            await async_client.acquire(f"{prefix}/held/{i}")
        await measure("AsyncClient", prefix, partial(repeat_in_task, async_client))
    with leasehold.Client() as client, ThreadPoolExecutor(max(CALLERS)) as pool:
        for i in range(held):
            client.acquire(f"{prefix}/held/{i}")
        await measure("Client", prefix, partial(repeat_in_thread, client, pool))


if __name__ == "__main__":
    asyncio.run(main(int(sys.argv[1]) if len(sys.argv) > 1 else 0))
