"""How leases fare among task groups, garbage collection, interrupts and a failing loop thread."""

import asyncio
import gc
import itertools
import logging
import queue
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from functools import partial

import pytest
from conftest import PATIENCE, TTL, eventually, in_asyncio, revoke

import leasehold
from leasehold.engine import Call


def test_lease_is_a_context_manager(client, name):
    with client.acquire(name) as lease:
        assert 0 < lease.remaining < 9.5
        with pytest.raises(RuntimeError, match="already using"), lease:
            pass
        assert client.get(name).token == lease.token
    assert (lease.remaining, client.get(name).state) == (0, "free")
    with pytest.raises(leasehold.LeaseLost, match="released"), lease:
        pytest.fail("the block has begun")


def test_lease_stays_renewed_in_every_way_of_entering_it(client, name):
    with ExitStack() as stack, client.acquire(name + "/1", ttl=TTL) as first:
        block, acquired = client.lease(name + "/2", ttl=TTL), client.acquire(name + "/3", ttl=TTL)
        assert hasattr(block, "__exit__") and hasattr(acquired, "__exit__")
        others = [stack.enter_context(block), stack.enter_context(acquired)]
        gc.collect()
        assert not first.wait_lost(TTL)
        assert all(lease.remaining for lease in others)


def test_close_does_not_release_a_lease_inside_its_with_statement(client, name):
    closing = leasehold.Client()
    with pytest.raises(leasehold.LeaseLost, match="closed"), closing.acquire(name, ttl=600) as lease:
        closing.close()
        assert client.get(name).token == lease.token
    assert client.get(name).state == "free"


@in_asyncio
async def test_loss_cancels_the_block_of_an_acquired_lease(client, name):
    async with leasehold.AsyncClient() as async_client:
        with pytest.raises(leasehold.LeaseLost):
            async with await async_client.acquire(name, ttl=TTL) as lease:
                revoke(lease)
                await asyncio.Event().wait()


SIGNS = {
    "get": lambda client, lease: client.get(lease.name),
    "list": lambda client, lease: list(client.list(lease.name)),
    "observe": lambda client, lease: next(client.observe(lease.name)),
    "watch": lambda client, lease: next(e for e in client.watch(lease.name, lease.token) if e.kind == "revoked"),
    "acquire": lambda client, lease: client.try_acquire(lease.name),
}


@pytest.mark.parametrize("successor", [False, True])
@pytest.mark.parametrize("sign", SIGNS)
def test_lease_ends_as_soon_as_its_client_sees_the_end(client, name, sign, successor):
    lease, unrelated = client.acquire(name, ttl=600), client.acquire("unrelated/" + name, ttl=600)
    revoke(lease)
    with leasehold.Client() as other:
        _successor = successor and other.acquire(name)
        assert lease.state == "held"
        SIGNS[sign](client, lease)
        assert (lease.state, unrelated.state) == ("lost", "held")


def test_old_events_and_reads_of_its_own_grant_do_not_end_a_lease(client, name):
    with client.lease(name) as older:
        pass
    with client.lease(name) as lease:
        next(event for event in client.watch(name, older.token - 1) if event.token == lease.token)
        assert [client.get(name).token] == [info.token for info in client.list(name)] == [lease.token]
        assert client.try_acquire(name) is None


async def handle_failed_child():
    """Before Python 3.13, this leaves a request in the current task's count of cancellations."""

    async def child():
        await asyncio.sleep(0)
        raise ConnectionError

    with pytest.raises(ExceptionGroup):
        async with asyncio.TaskGroup() as group:
            group.create_task(child())


@pytest.mark.parametrize("outside", ["never", "just-before", "during-cleanup", "after"])
@in_asyncio
async def test_block_with_a_failed_task_group_tells_a_loss_from_a_cancellation(client, name, outside):
    leases = asyncio.Queue()

    async def work():
        async with async_client.lease(name, ttl=600) as lease:
            await handle_failed_child()
            leases.put_nowait(lease)
            try:
                await asyncio.Event().wait()
            finally:
                if outside == "after":
                    task.cancel()
                if outside in ("during-cleanup", "after"):
                    await asyncio.Event().wait()

    async with leasehold.AsyncClient() as async_client:
        task = asyncio.create_task(work())
        lease = await leases.get()
        if outside == "during-cleanup":
            task.cancel()
            await asyncio.sleep(0)
        lease._grant.end(leasehold.lease.RECLAIMED)
        if outside == "just-before":
            task.cancel()
        with pytest.raises(leasehold.LeaseLost if outside == "never" else asyncio.CancelledError):
            await task


def test_group_becomes_lease_lost_only_if_it_contains_nothing_else(client, name):
    for others, expected in ([], leasehold.LeaseLost), ([KeyError()], ExceptionGroup):
        with pytest.raises(expected), client.lease(name) as lease:
            revoke(lease)
            with pytest.raises(leasehold.LeaseLost) as raised:
                lease.set_value("")
            raise ExceptionGroup("outer", [ExceptionGroup("inner", [raised.value, *others])])


@pytest.mark.parametrize("kind", ["sync", "asyncio"])
def test_elect_logs_any_error_after_a_loss_and_ends_with_any_other_error(client, name, kind, caplog):
    errors = [KeyError("first"), ExceptionGroup("outer", [ExceptionGroup("inner", [OSError("second")])])]
    if kind == "asyncio":
        errors.append(asyncio.CancelledError())

    def lead(lease):
        if not errors:
            raise ZeroDivisionError
        revoke(lease)
        raise errors.pop(0)

    async def lead_in_asyncio(lease):
        await handle_failed_child()
        lead(lease)

    async def elect_in_asyncio():
        async with leasehold.AsyncClient() as elector:
            await elector.elect(name, lead_in_asyncio)

    with pytest.raises(ZeroDivisionError):
        client.elect(name, lead) if kind == "sync" else asyncio.run(elect_in_asyncio())
    eventually(lambda: "first" in caplog.text and "second" in caplog.text)


@in_asyncio
async def test_elect_continues_after_lead_has_handled_the_failure_of_a_task_group(client, name):
    terms = itertools.count()

    async def lead(_lease):
        await handle_failed_child()
        if next(terms):
            raise ZeroDivisionError

    async with leasehold.AsyncClient() as async_client:
        with pytest.raises(ZeroDivisionError):
            await async_client.elect(name, lead)


def block_loop(threads):
    unblock = threading.Event()
    threads.post(unblock.wait)
    return unblock.set


def kill_loop(threads):
    threads.post(sys.exit)
    return lambda: None


@contextmanager
def failing_loop(client, fail):
    """Yield a function that blocks or kills the loop thread of a client."""
    repairs = []
    try:
        yield lambda: repairs.append(fail(client._engine._threads))
    finally:
        for repair in repairs:
            repair()


@pytest.mark.parametrize("fail", [block_loop, kill_loop])
def test_loss_reaches_synchronous_code_without_the_loop_thread(client, name, fail):
    told = queue.SimpleQueue()
    with leasehold.Client(timeout=PATIENCE) as failing, failing_loop(failing, fail) as begin_failure:
        unread = failing.acquire(name + "/unread", ttl=TTL)
        unread.on_lost(told.put)
        with pytest.raises(leasehold.LeaseLost), failing.lease(name, ttl=TTL) as lease:
            begin_failure()
            assert lease.wait_lost()
        assert told.get(timeout=PATIENCE).token == unread.token


@pytest.mark.parametrize("fail", [block_loop, kill_loop])
@in_asyncio
async def test_loss_reaches_asyncio_without_the_loop_thread(client, name, fail):
    told = asyncio.Queue()
    async with leasehold.AsyncClient(timeout=PATIENCE) as failing:
        with failing_loop(failing, fail) as begin_failure:
            unread, awaited = [await failing.acquire(f"{name}/{i}", ttl=TTL) for i in range(2)]
            unread.on_lost(told.put_nowait)
            waiting = asyncio.create_task(awaited.wait_lost())
            with pytest.raises(leasehold.LeaseLost):
                async with failing.lease_all([name], ttl=TTL):
                    begin_failure()
                    await asyncio.Event().wait()
            assert await waiting
            assert (await told.get()).token == unread.token


def test_calls_fail_when_the_loop_thread_dies(client, name, caplog):
    with client.lease(name), leasehold.Client() as dying, ThreadPoolExecutor() as pool:
        next(changes := dying.observe(name))
        calls = [pool.submit(dying.elect, name, print), pool.submit(next, changes)]
        eventually(lambda: client.get(name).waiters == 1)
        kill_loop(dying._engine._threads)
        for call in [*(call.result for call in calls), lambda _: dying.get(name), lambda _: next(changes)]:
            with pytest.raises(leasehold.Closed, match="SystemExit"):
                call(PATIENCE)
        eventually(lambda: client.get(name).waiters == 0)
    assert "background thread has failed" in caplog.text


def test_dying_loop_thread_starts_no_call(client, name):
    started = []
    with leasehold.Client() as dying:
        dying.get(name)
        threads = dying._engine._threads
        abort = threads.session.abort

        async def abort_and_receive_a_call():
            await abort()
            Call(lambda _: started.append(True) or asyncio.sleep(0)).start(threads)

        threads.session.abort = abort_and_receive_a_call
        kill_loop(threads)
        threads.loop_thread.join(PATIENCE)
    assert not threads.loop_thread.is_alive()
    assert not started


def test_calls_and_close_give_up_while_the_loop_thread_is_blocked(client, name):
    blocked = leasehold.Client(timeout=2)
    changed, released = blocked.acquire(name + "/1", ttl=600), blocked.acquire(name + "/2", ttl=600)
    with failing_loop(blocked, block_loop) as begin_failure, ThreadPoolExecutor(5) as pool:
        begin_failure()
        calls = {
            pool.submit(blocked.get, name): leasehold.Unavailable,
            pool.submit(next, blocked.list()): leasehold.Unavailable,
            pool.submit(blocked.acquire, name): leasehold.OutcomeUnknown,
            pool.submit(changed.set_value, "new"): leasehold.OutcomeUnknown,
            pool.submit(released.release): type(None),
        }
        assert [type(call.exception(PATIENCE)) for call in calls] == list(calls.values())
        pool.submit(blocked.close).result(PATIENCE)
    blocked.close()
    assert list(client.list(name)) == []


def test_blocked_log_handler_does_not_stop_renewals(client, name, caplog):
    unblock, handler = threading.Event(), logging.Handler()
    handler.handle = lambda _: unblock.wait(PATIENCE)
    with client.lease(name, ttl=TTL) as lease, caplog.at_level(logging.DEBUG):
        logging.getLogger().addHandler(handler)
        try:
            assert not lease.wait_lost(TTL)
        finally:
            unblock.set()
            logging.getLogger().removeHandler(handler)


def test_lease_is_renewed_although_the_program_has_dropped_it(client, name):
    def enter(manager):
        ExitStack().enter_context(manager)

    def enter_by_hand(manager):
        methods = manager.__enter__, manager.__exit__
        methods[0]()

    async_client = leasehold.AsyncClient()
    ways = [
        lambda *name, **options: enter_by_hand(client.lease(*name, **options)),
        client.acquire,
        client.try_acquire,
        partial(client.try_acquire, slots=2),
        lambda *name, **options: client.acquire(*name, **options).on_lost(print),
        lambda *name, **options: enter(client.acquire(*name, **options)),
        lambda *name, **options: enter(client.lease(*name, **options)),
        lambda *name, **options: asyncio.run(async_client.acquire(*name, **options)),
        lambda *name, **options: asyncio.run(async_client.try_acquire(*name, **options, slots=2)),
    ]
    for i, acquire in enumerate(ways):
        acquire(f"{name}/{i}", ttl=TTL)
    gc.collect()
    assert not client.acquire("clock/" + name, ttl=600).wait_lost(TTL * 1.5)
    held = list(client.list(name))
    assert len(held) == len(ways)
    asyncio.run(async_client.close())
    assert len(list(client.list(name))) == len(ways) - 2


def test_dropped_client_renews_its_lease_and_reports_the_loss(start, client, name):
    program = start(f"""
        import asyncio, gc, logging, time
        logging.getLogger("leasehold").disabled = True
        leasehold.Client().try_acquire(NAME + "/1", ttl={TTL}).on_lost(lambda error: say(error.code))
        asyncio.run(leasehold.AsyncClient().try_acquire(NAME + "/2", ttl={TTL}), debug=False)
        gc.collect()
        time.sleep({TTL * 1.5})
        say("working")
        while gc.collect() or threading.active_count() > 1:
            time.sleep(0.05)
    """)
    assert program.line() == "working"
    first, second = client.list(name)
    revoke(first)
    revoke(second)
    assert program.finish() == ["lease_lost"]


def test_lease_of_a_task_whose_event_loop_was_closed_expires(client, name):
    async def work():
        async with async_client.lease(name, ttl=TTL):
            loop.stop()
            await asyncio.Event().wait()

    async_client, loop = leasehold.AsyncClient(), asyncio.new_event_loop()
    loop.create_task(work())
    loop.run_forever()
    loop.close()
    gc.collect()
    eventually(lambda: client.get(name).state == "free")
    asyncio.run(async_client.close())


@pytest.mark.parametrize("form", ["with", "decorator", "generator", "acquire"])
def test_interrupt_at_any_call_leaves_no_lease_that_is_renewed(client, name, form):
    kept = []  # as the variables and the last traceback of a notebook would keep them

    def use(name):
        if form == "with":
            with client.lease_all([name, name + "/2"], ttl=TTL) as leases:
                kept.append(leases)
        elif form == "decorator":
            client.lease(name, ttl=TTL)(lambda: None)()
        elif form == "generator":
            rows = client.lease(name, ttl=TTL)(lambda: (row for row in "ab"))()
            sys.setprofile(None)
            rows.close()
        else:
            lease = client.acquire(name, ttl=TTL)
            sys.setprofile(None)  # from now on, the release is up to the program
            lease.release()

    def is_interrupted_at(step):
        steps = itertools.count()

        def interrupt(frame, event, _argument):
            if event in ("call", "c_return") and "leasehold" in frame.f_globals["__name__"] and next(steps) == step:
                kept.append(frame)
                raise KeyboardInterrupt

        with suppress(KeyboardInterrupt):
            sys.setprofile(interrupt)
            try:
                use(f"{name}/{step}")
            finally:
                sys.setprofile(None)
        return next(steps) > step

    client.get(name)
    gc.collect()
    gc.disable()  # a finalizer cannot pass an interrupt on
    try:
        assert next(step for step in itertools.count() if not is_interrupted_at(step)) > 50
    finally:
        gc.enable()
    gc.collect()
    eventually(lambda: not list(client.list(name)))


def test_collected_clients_leave_no_threads(start):
    program = start("""
        import asyncio, gc, logging, time
        logging.getLogger("leasehold").disabled = True
        before = os.listdir("/dev/fd")
        kept = leasehold.Client().acquire(NAME + "/kept")
        leasehold.Client().acquire(NAME, ttl=600).release()
        next(leasehold.Client().observe(NAME))
        asyncio.run(leasehold.AsyncClient().get(NAME), debug=False)
        def wait_for_threads(count):
            while gc.collect() or threading.active_count() > count:
                time.sleep(0.05)
        wait_for_threads(4)
        kept.release()
        say(kept.state)
        del kept
        wait_for_threads(1)
        say(os.listdir("/dev/fd") == before)
    """)
    assert program.finish() == ["released", "True"]
