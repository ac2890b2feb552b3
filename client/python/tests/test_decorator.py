"""`lease` and `lease_all` as decorators, against a real node."""

import asyncio
import contextlib
import functools
import inspect

import pytest
from conftest import TTL, eventually, in_asyncio, revoke

import leasehold


@pytest.fixture(params=["Client.lease", "Client.lease_all", "AsyncClient.lease", "AsyncClient.lease_all"])
def protect(request, client, name):
    kind, method = request.param.split(".")
    owner = getattr(leasehold, kind)()
    yield getattr(owner, method)(name if method == "lease" else [name, name + "/2"], ttl=TTL, wait=60)
    if closing := owner.close():
        asyncio.run(closing)


def test_function_holds_the_lease_during_each_call(client, name):
    @client.lease(name)
    def job(prefix, *, suffix):
        """The documentation."""
        return prefix + client.get(name).state + suffix

    assert [job("<", suffix=">") for _ in range(2)] == ["<held>"] * 2
    assert (job.__name__, job.__doc__, client.get(name).state) == ("job", "The documentation.", "free")


@in_asyncio
async def test_every_form_of_coroutine_function_runs_alone(client, name, protect):
    async def work(_self=None):
        token = client.get(name).token
        await asyncio.sleep(0.01)
        return token if client.get(name).token == token else 0

    class Job:
        __call__ = work
        method = protect(work)
        static = protect(staticmethod(work))
        of_class = protect(classmethod(work))

    undecorated = [work, Job(), Job().__call__, functools.partial(work), functools.partial(Job())]
    functions = [*map(protect, undecorated), Job().method, Job().static, Job.of_class]
    assert all(map(inspect.iscoroutinefunction, functions))
    tokens = await asyncio.gather(*(function() for function in functions))
    assert len(set(tokens) - {0}) == len(functions)


@in_asyncio
async def test_loss_cancels_a_coroutine(client, name, protect):
    @protect
    async def job():
        revoke(client.get(name))
        await asyncio.Event().wait()

    with pytest.raises(leasehold.LeaseLost):
        await job()


def test_generator_holds_the_lease_from_its_first_step_to_its_end(client, name, protect):
    @protect
    def rows():
        try:
            yield (yield client.get(name).state)
        except KeyError:
            yield "caught"
        return client.get(name).state

    generator = rows()
    assert client.get(name).state == "free"
    assert [next(generator), generator.send("sent"), generator.throw(KeyError())] == ["held", "sent", "caught"]
    with pytest.raises(StopIteration, match="held"):
        next(generator)
    assert client.get(name).state == "free"


@pytest.mark.parametrize("returned", [False, True])
@pytest.mark.parametrize("end", ["loss", "drop"])
def test_generator_is_closed_before_its_lease_is_released(client, name, end, returned):
    seen = []

    def rows():
        try:
            yield 1
            seen.append("another step")
        finally:
            seen.append(client.get(name + "/2").state)

    generator = client.lease_all([name, name + "/2"], ttl=600)((lambda: rows()) if returned else rows)()
    assert next(generator) == 1
    if end == "loss":
        revoke(client.get(name))
        client.get(name)
        with pytest.raises(leasehold.LeaseLost):
            next(generator)
    del generator
    assert (seen, client.get(name + "/2").state) == (["held"], "free")


@in_asyncio
async def test_async_generator_holds_the_lease_from_its_first_step_to_its_end(client, name, protect):
    @protect
    async def rows():
        try:
            yield (yield client.get(name).state)
        except KeyError:
            yield "caught"

    generator = rows()
    assert client.get(name).state == "free"
    items = [await anext(generator), await generator.asend("sent"), await generator.athrow(KeyError())]
    assert (items, await anext(generator, "end")) == (["held", "sent", "caught"], "end")
    assert client.get(name).state == "free"


@pytest.mark.parametrize("during_step", [False, True])
@in_asyncio
async def test_loss_stops_an_async_generator_but_never_cancels_its_consumer(client, name, during_step):
    @client.lease(name, ttl=TTL)
    async def rows():
        yield 1
        assert during_step
        await asyncio.Event().wait()

    generator = rows()
    await anext(generator)
    revoke(client.get(name))
    if not during_step:
        client.get(name)
        await asyncio.sleep(0.05)
    with pytest.raises(leasehold.LeaseLost):
        await anext(generator)


def test_async_generator_that_outlives_its_event_loop_cleans_up_under_the_lease(client, name, caplog):
    seen = []

    async def rows(name):
        try:
            yield 1
        finally:
            await asyncio.sleep(0.05)
            seen.append(client.get(name).state)

    async def main():
        for generator in generators:
            await anext(generator)

    generators = [client.lease(f"{name}/{i}", ttl=600)(rows)(f"{name}/{i}") for i in range(8)]
    asyncio.run(main())
    assert (seen, list(client.list(name)), caplog.records) == (["held"] * 8, [], [])


@in_asyncio
async def test_returned_awaitable_is_awaited_by_an_async_client_and_refused_by_a_client(client, name):
    seen = []

    async def work():
        seen.append(client.get(name).state)

    async with leasehold.AsyncClient() as async_client:
        for function in (lambda: work(), lambda: asyncio.create_task(work())):
            await async_client.lease(name)(function)()
            with pytest.raises(TypeError, match="without the lease"):
                client.lease(name)(function)()
            await asyncio.sleep(0)
    assert seen == ["held", "held"]
    eventually(lambda: client.get(name).state == "free")


def test_other_work_that_would_run_after_the_call_is_refused(client, name):
    async def rows():
        yield 1

    @contextlib.contextmanager
    def manager():
        yield

    for function in (lambda: rows(), manager):
        with pytest.raises(TypeError, match="without the lease"):
            client.lease(name)(function)()
    with pytest.raises(TypeError, match="only a function"):
        client.lease(name)(property(manager))


@in_asyncio
async def test_work_that_a_coroutine_returns_is_refused(client, name, protect):
    seen = []

    def rows():
        yield seen.append("generator")

    async def async_rows():
        yield seen.append("async generator")

    async def work():
        seen.append("coroutine")

    @protect
    async def job(begin):
        return begin()

    for begin in (rows, async_rows, work):
        with pytest.raises(TypeError, match="without the lease"):
            await job(begin)
    assert (seen, await job(list), client.get(name).state) == ([], [], "free")


@in_asyncio
async def test_coroutine_may_return_a_task_or_a_generator_expression(client, name, protect):
    @protect
    async def job(result):
        return result

    assert await (await job(asyncio.create_task(asyncio.sleep(0.1, "done")))) == "done"
    assert list(await job(row for row in "ab")) == ["a", "b"]
    assert client.get(name).state == "free"
