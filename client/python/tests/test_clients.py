"""The two public interfaces, against a real node."""

import asyncio
import logging
import queue
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import PATIENCE, TTL, eventually, in_asyncio, revoke

import leasehold
from leasehold.threads import Threads


def test_lease_is_exclusive_until_it_is_released(client, name):
    with client.lease(name, value="é") as lease:
        assert client.try_acquire(name) is None
        info = client.get(name)
        assert (info.holder, info.token, info.value, info.ttl) == (client.holder, lease.token, "é", 10)
        assert lease.cluster_id
        assert not lease.wait_lost(0)
    lease.release()
    assert lease.state == "released"
    assert client.try_acquire(name).token > lease.token


def test_loss_reaches_every_observer_of_the_lease(client, name):
    errors = queue.SimpleQueue()
    with pytest.raises(leasehold.LeaseLost, match="a test"), client.lease(name, ttl=TTL) as lease:
        lease.on_lost(lambda _: 1 / 0)
        lease.on_lost(errors.put)
        revoke(lease)
        assert lease.wait_lost(PATIENCE)
    assert errors.get(timeout=PATIENCE).token == lease.token
    lease.on_lost(errors.put)
    assert errors.get_nowait().code == "lease_lost"


def test_loss_that_only_the_release_discovers_is_raised(client, name):
    with pytest.raises(leasehold.LeaseLost, match="a test"), client.lease(name, ttl=600) as lease:
        revoke(lease)


def test_loss_does_not_hide_another_exception(client, name):
    with pytest.raises(KeyError), client.lease(name, ttl=600) as lease:
        revoke(lease)
        raise KeyError


def test_reclaim_replaces_the_older_lease(client, name):
    older = client.acquire(name)
    assert client.acquire(name, reclaim=True).token > older.token
    with pytest.raises(leasehold.LeaseLost):
        older.release()


def test_lease_all_keeps_the_given_order_and_list_reads_every_page(client, name):
    names = [f"{name}/{i}" for i in range(250)]
    with client.lease_all(names, ttl=600) as leases:
        assert [lease.name for lease in leases] == names
        assert [info.name for info in client.list(name)] == sorted(names)
    assert list(client.list(name)) == []


def test_elect_campaigns_again_after_a_loss_and_a_step_down(client, name):
    cancel = threading.Event()
    tokens = []

    def lead(lease):
        tokens.append(lease.token)
        if len(tokens) == 1:
            revoke(lease)
            lease.set_value("raises LeaseLost")
        elif len(tokens) == 3:
            cancel.set()

    client.elect(name, lead, cancel=cancel)
    assert len(set(tokens)) == 3
    assert client.get(name).state == "free"


@pytest.mark.parametrize("kind", ["sync", "asyncio"])
def test_elect_reclaims_only_in_its_first_campaign(client, name, kind):
    later = []

    def lead(_lease):
        assert not later, "two processes with one holder take the lease from each other"
        later.append(client.acquire(name, reclaim=True))

    async def elect_in_asyncio():
        async with leasehold.AsyncClient(holder=client.holder) as elector:
            await elector.elect(name, lambda lease: asyncio.to_thread(lead, lease), reclaim=True, wait=0)

    client.acquire(name)
    with pytest.raises(leasehold.NotAcquired), leasehold.Client(holder=client.holder) as elector:
        elector.elect(name, lead, reclaim=True, wait=0) if kind == "sync" else asyncio.run(elect_in_asyncio())
    assert client.get(name).token == later[0].token


def test_loss_of_another_lease_ends_elect(client, name):
    other = client.acquire(name + "/other")
    other.release()
    with pytest.raises(leasehold.LeaseLost, match="/other"):
        client.elect(name, lambda _: other.check())


def test_another_thread_can_close_an_iterator(client, name):
    changes = client.observe(name)
    assert next(changes).state == "free"
    with ThreadPoolExecutor() as pool:
        rest = pool.submit(list, changes)
        eventually(rest.running)
        changes.close()
        assert rest.result(PATIENCE) == []


def test_closed_client_ends_its_blocks_and_refuses_calls(client, name):
    changes = client.observe(name)
    with pytest.raises(leasehold.LeaseLost, match="closed"), client.lease(name):
        client.close()
    for call in (lambda: client.get(name), lambda: client.watch(), lambda: next(changes)):
        with pytest.raises(leasehold.Closed):
            call()


def test_block_that_closes_its_client_releases_as_it_ends(client, name):
    closing = leasehold.Client(timeout=PATIENCE)
    with pytest.raises(leasehold.LeaseLost, match="closed"), closing.lease(name, ttl=600) as lease:
        closing.close()
        assert lease.state == "lost"
        assert client.get(name).token == lease.token
    assert client.get(name).state == "free"


def test_close_on_another_thread_releases_only_after_the_block(client, name):
    closing, other, told = leasehold.Client(timeout=PATIENCE), name + "/other", threading.Event()
    with ThreadPoolExecutor() as pool:
        with pytest.raises(leasehold.LeaseLost, match="closed"), closing.lease(name, ttl=600) as lease:
            lease.on_lost(lambda _: told.set())
            closing.acquire(other, ttl=600)
            closed = pool.submit(closing.close)
            eventually(lambda: client.get(other).state == "free")
            assert client.get(name).token == lease.token
            assert told.wait(PATIENCE)
        closed.result(PATIENCE)
    assert client.get(name).state == "free"


def test_blocked_logging_or_callback_does_not_delay_the_news_of_a_loss(client, name, monkeypatch):
    unblock, told = threading.Event(), threading.Event()
    monkeypatch.setattr(logging.getLogger("leasehold"), "warning", lambda *_, **__: unblock.wait())
    first, second = client.acquire(name + "/1"), client.acquire(name + "/2")
    first.on_lost(lambda _: unblock.wait())
    second.on_lost(lambda _: told.set())
    try:
        for lease in (first, second):
            client.acquire(lease.name, reclaim=True)
        assert told.wait(PATIENCE)
    finally:
        unblock.set()


def test_generator_that_is_finalized_on_the_loop_thread_releases_its_lease(client, name):
    def rows():
        with abandoning.lease(name, ttl=600) as lease:
            yield lease

    abandoning = leasehold.Client()
    generator = rows()
    next(generator)._threads.post(generator.close)  # as the garbage collector may do
    eventually(lambda: client.get(name).state == "free")
    abandoning.close()


def test_control_c_just_after_a_call_has_started_cancels_it(client, name, monkeypatch):
    def post_and_interrupt(threads, callback):
        monkeypatch.setattr(Threads, "post", post)
        post(threads, callback)
        eventually(lambda: client.get(name).token)
        raise KeyboardInterrupt

    post = Threads.post
    with leasehold.Client() as interrupted:
        monkeypatch.setattr(Threads, "post", post_and_interrupt)
        with pytest.raises(KeyboardInterrupt):
            interrupted.acquire(name)
        eventually(lambda: client.get(name).state == "free")


def test_call_fails_if_a_signal_handler_closes_the_client_as_the_call_starts(client, name, monkeypatch):
    def close_and_post(threads, callback):
        monkeypatch.setattr(Threads, "post", post)
        client.close()
        post(threads, callback)

    post, impatient = Threads.post, threading.Event()
    client.get(name)
    monkeypatch.setattr(Threads, "post", close_and_post)
    timer = threading.Timer(PATIENCE, impatient.set)
    timer.start()
    try:
        with pytest.raises(leasehold.Closed):
            client.acquire(name, cancel=impatient)
    finally:
        timer.cancel()


@in_asyncio
async def test_close_in_another_task_releases_only_after_lead_has_ended(client, name):
    leading, held_to_the_end = asyncio.Event(), []

    async def lead(lease):
        leading.set()
        try:
            await asyncio.Event().wait()
        finally:
            eventually(lambda: client.get(name + "/other").state == "free")
            held_to_the_end.append(client.get(name).token == lease.token)

    async with leasehold.AsyncClient(timeout=PATIENCE) as async_client:
        await async_client.acquire(name + "/other", ttl=600)
        task = asyncio.create_task(async_client.elect(name, lead, ttl=600))
        await leading.wait()
    assert client.get(name).state == "free"
    with pytest.raises(leasehold.Closed):
        await task
    assert held_to_the_end == [True]


@in_asyncio
async def test_block_does_not_begin_if_the_lease_was_lost_while_the_event_loop_was_blocked(client, name):
    async def work():
        async with async_client.lease(name, ttl=TTL):
            pytest.fail("the block has begun")

    async with leasehold.AsyncClient() as async_client:
        task = asyncio.create_task(work())
        await asyncio.sleep(0)
        session = async_client._engine._threads.session
        eventually(lambda: name in session.grants)
        revoke(session.grants[name])
        eventually(lambda: name not in session.grants)
        with pytest.raises(leasehold.LeaseLost):
            await task


@in_asyncio
async def test_error_of_an_iterator_survives_a_cancelled_wait(client):
    async def compacted(_cluster, _put):
        raise leasehold.Compacted("gone")

    events = leasehold.AsyncStream(client._engine, compacted)
    task = asyncio.ensure_future(anext(events))
    await asyncio.sleep(0)
    client.get("job")  # blocks the event loop while the producer fails
    task.cancel()
    await asyncio.wait([task])
    with pytest.raises(leasehold.Compacted):
        await anext(events)


@in_asyncio
async def test_acquire_whose_coroutine_is_closed_leaves_the_queue(client, name):
    client.acquire(name, ttl=600)
    async with leasehold.AsyncClient() as async_client:
        waiting = async_client.acquire(name, wait=600)
        waiting.send(None)
        eventually(lambda: client.get(name).waiters == 1)
        waiting.close()
        eventually(lambda: client.get(name).waiters == 0)


@in_asyncio
async def test_async_with_turns_a_loss_into_lease_lost(client, name):
    async with leasehold.AsyncClient() as async_client:
        with pytest.raises(leasehold.LeaseLost, match="a test"):
            async with async_client.lease(name + "/outer") as outer, async_client.lease(name, ttl=TTL) as lease:
                revoke(lease)
                await asyncio.Event().wait()
        assert asyncio.current_task().cancelling() == 0
        assert (outer.state, lease.state) == ("released", "lost")
        assert await lease.wait_lost()


@in_asyncio
async def test_async_with_lets_an_outside_cancellation_pass_and_releases(client, name):
    inside = asyncio.Event()

    async def work():
        async with async_client.lease(name, ttl=600):
            inside.set()
            await asyncio.Event().wait()

    async with leasehold.AsyncClient() as async_client:
        task = asyncio.create_task(work())
        await inside.wait()
        task.cancel("from outside")
        with pytest.raises(asyncio.CancelledError, match="from outside"):
            await task
        assert client.get(name).state == "free"


@in_asyncio
async def test_release_inside_async_with_does_not_cancel_the_block(client, name):
    async with leasehold.AsyncClient() as async_client, async_client.lease(name) as lease:
        await lease.release()
        assert [info async for info in async_client.list(name)] == []


@in_asyncio
async def test_grant_that_a_cancelled_task_never_received_is_released(client, name):
    async with leasehold.AsyncClient() as async_client:
        task = asyncio.create_task(async_client.acquire(name, ttl=600))
        await asyncio.sleep(0)
        eventually(lambda: client.get(name).token)  # blocks the loop, so the task cannot take its result
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        eventually(lambda: not client.get(name).token)


@in_asyncio
async def test_elect_ends_even_if_lead_swallows_the_cancellation(client, name):
    async def lead(_lease):
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await asyncio.Event().wait()

    async with leasehold.AsyncClient() as async_client:
        task = asyncio.create_task(async_client.elect(name, lead))
        await asyncio.wait([task])
        assert task.cancelled()


@in_asyncio
async def test_iterator_survives_a_cancelled_wait(client, name):
    async with leasehold.AsyncClient() as async_client, async_client.watch(name, client.get(name).index) as events:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(anext(events), 0.01)
        token = client.acquire(name).token
        while (event := await anext(events)).name != name:
            pass
        assert (event.kind, event.token) == ("granted", token)
