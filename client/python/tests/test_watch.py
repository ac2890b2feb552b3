"""Events and reads."""

import asyncio
import json
from contextlib import suppress

import pytest
from fake import on_fake_clock, problem, silence

from leasehold import Compacted, Denied
from leasehold.engine import FEED_BUFFER, Feed
from leasehold.tasks import now
from leasehold.watch import Watch, observe


def frame(kind, **data):
    return f"event: {kind}\ndata: {json.dumps({'kind': kind, **data})}\n\n".encode()


def heartbeat(since, leader=True):
    return b":\rid: 0\n" + frame("heartbeat", since=since, leader={"id": "a"} if leader else None)


def stream(*frames, pause=0.0):
    """Return a response that sends its frames in small pieces, and then falls silent."""

    async def chunks():
        for data in frames:
            await asyncio.sleep(pause)
            for i in range(0, len(data), 7):
                yield data[i : i + 7]
        await silence()

    return 200, chunks()


async def collect(run, seconds):
    items = []

    async def deliver(item):
        items.append(item)

    with suppress(TimeoutError):
        await asyncio.wait_for(run(deliver), seconds)
    return items


def watch(world, since):
    return lambda deliver: Watch(world.session.cluster, "", since, deliver).run()


@on_fake_clock
async def test_watch_resumes_after_the_last_whole_entry_and_ignores_unknown_kinds(world):
    revoked = frame("revoked", index=7, more=True, new_field=1)
    world.script(
        "/v1/events",
        stream(heartbeat(4), frame("granted", index=5), revoked),
        stream(heartbeat(5), frame("granted", index=5), revoked, frame("new-kind", index=7)),
    )
    events = await collect(watch(world, None), 5)
    assert [(event.index, event.kind) for event in events] == [(5, "granted"), (7, "revoked")]
    assert [(r.at, r.query.get("since")) for r in world.sent("/v1/events")] == [(0, None), (3, "5")]


@pytest.mark.parametrize(("data", "leaves_at"), [(heartbeat(1, leader=False), 5), (b"x", 3)])
@on_fake_clock
async def test_watch_leaves_a_node_that_has_no_leader_or_trickles(world, data, leaves_at):
    world.script("/v1/events", stream(*[data] * 100, pause=1))
    await collect(watch(world, 1), 6)
    assert world.sent("/v1/events")[0].closed_at == leaves_at


@on_fake_clock
async def test_watch_reports_compaction_after_asking_every_node(world):
    world.script("/v1/events", stream(frame("compacted")), *[problem(410, "compacted")] * 10)
    with pytest.raises(Compacted):
        await collect(watch(world, 0), 60)
    assert {request.node for request in world.sent("/v1/events")} == set("abc")


@on_fake_clock
async def test_watch_ends_if_it_is_denied(world):
    world.script("/v1/events", problem(401, "unauthenticated"))
    with pytest.raises(Denied):
        await collect(watch(world, 0), 60)


@on_fake_clock
async def test_observe_reads_afresh_after_compaction(world):
    lease = {"name": "job", "state": "held"}
    world.script("/v1/leases", (200, lease | {"token": 1, "index": 1}), (200, lease | {"token": 8, "index": 9}))
    world.script("/v1/events", *[problem(410, "compacted")] * 4, stream(heartbeat(9)))
    seen = await collect(lambda deliver: observe(world.session.cluster, "job", deliver), 2)
    assert [info.token for info in seen] == [1, 8]
    assert world.sent("/v1/events")[-1].query["since"] == "9"


@pytest.mark.parametrize(
    ("before", "kind", "subject", "after"),
    [
        ("free", "granted", "job~1", "shared"),
        ("shared", "released", "job~2", "free"),
        ("shared", "reopened", "job~1", "free"),
        ("cooling", "reopened", "job", "free"),
    ],
)
@on_fake_clock
async def test_observe_reports_every_change_of_state(world, before, kind, subject, after):
    world.script("/v1/leases", *[(200, {"name": "job", "state": state, "index": 1}) for state in (before, after)])
    ignored = frame("granted", name="jobs~1", index=2), frame("renewed", name="job~1", index=3)
    world.script("/v1/events", stream(*ignored, frame(kind, name=subject, index=4)))
    seen = await collect(lambda deliver: observe(world.session.cluster, "job", deliver), 2)
    assert [info.state for info in seen] == [before, after]
    assert len(world.sent("/v1/leases")) == 2


@on_fake_clock
async def test_watch_reports_a_restore(world):
    world.script("/v1/events", stream(heartbeat(4)), *[stream(frame("granted", index=99)) for _ in range(9)])
    asyncio.get_running_loop().call_later(1, world.restore)
    with pytest.raises(Compacted, match="restored"):
        await collect(watch(world, None), 60)


@on_fake_clock
async def test_observe_reads_afresh_after_a_restore(world):
    async def read(_request):
        token = 50 if now() < 1 else 7
        return 200, {"name": "job", "state": "held", "token": token, "index": token}

    world.handlers["/v1/leases"] = read
    world.script("/v1/events", *[stream() for _ in range(20)])
    asyncio.get_running_loop().call_later(1, world.restore)
    seen = await collect(lambda deliver: observe(world.session.cluster, "job", deliver), 10)
    assert [info.token for info in seen] == [50, 7]


@on_fake_clock
async def test_slow_consumer_bounds_the_buffer_and_misses_nothing(world):
    world.script("/v1/events", stream(*(frame("granted", index=i + 1) for i in range(1000))))
    feed = Feed(None, lambda _cluster, put: watch(world, 0)(put))
    seen = []
    while len(seen) < 1000:
        await feed.fill(world.session)
        assert len(world.sent("/v1/events")) == 1
        await asyncio.sleep(60)
        assert len(feed.items) <= FEED_BUFFER
        seen += [feed.items.popleft().index for _ in range(len(feed.items))]
    assert seen == list(range(1, 1001))
