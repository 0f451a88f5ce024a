import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest

from quorate_client import AsyncClient, Client, Event, Group, Progress, QuorateError, Snapshot
from quorate_client.testing import DevServer

WAIT_S = 30


def text(item: object) -> str:
    assert isinstance(item, Event)
    return item.text


def test_a_watch_starts_where_it_is_asked_to(retaining: Group) -> None:
    indexes = [retaining.submit("add 1").position.index for _ in range(3)]
    with retaining.watch("changed", from_oldest=True) as oldest:
        assert oldest.retained
        assert text(oldest.next(WAIT_S)) == "1"
    with retaining.watch(after=oldest.cursor) as watch:
        assert text(watch.next(WAIT_S)) == "2"
    with retaining.watch(after_index=indexes[1]) as watch:
        assert text(watch.next(WAIT_S)) == "3"


def test_past_events_require_retention(counter: Group) -> None:
    with pytest.raises(QuorateError, match="EVENTS_NOT_RETAINED"):
        counter.watch(after_index=0)


def test_a_consumer_acknowledges_progress_past_other_topics(retaining: Group) -> None:
    assert [retaining.create_consumer("mail") for _ in range(2)] == [True, False]
    retaining.submit("add 1")
    assert [consumer.pending_events for consumer in retaining.list_consumers()] == [1]
    with retaining.watch("other", consumer="mail", progress=True) as watch:
        assert watch.next(WAIT_S) == Progress(watch.cursor)
    retaining.acknowledge("mail", watch.cursor)
    assert [consumer.oldest_pending_ms for consumer in retaining.list_consumers()] == [None]
    assert [retaining.delete_consumer("mail") for _ in range(2)] == [True, False]


def test_follow_yields_the_state_and_then_its_changes(counter: Group) -> None:
    counter.submit("add 1")
    with counter.follow("get") as follower:
        counter.submit("add 1")
        items = [follower.next(WAIT_S) for _ in range(2)]
    assert [(type(item), item.text) for item in items] == [(Snapshot, "1"), (Event, "2")]


def test_an_abandoned_read_loses_no_event(quorate_server: DevServer, counter: Group) -> None:
    async def main() -> None:
        async with AsyncClient(quorate_server.address) as client:
            group = client.group(counter.name)
            async with await group.watch() as watch:
                with pytest.raises(TimeoutError):
                    await watch.next(0.01)
                with pytest.raises(TimeoutError):
                    await asyncio.wait_for(anext(watch), 0.01)
                await group.submit("add 1")
                await group.submit("add 1")
                before = watch.cursor
                assert text(await watch.next(WAIT_S)) == "1"
                assert watch.cursor != before

    asyncio.run(main())


def test_closing_the_client_ends_a_waiting_reader(quorate_client: Client, counter: Group) -> None:
    watch = counter.watch()
    with ThreadPoolExecutor() as pool:
        items = pool.submit(lambda: list(watch))
        counter.query("get")
        quorate_client.close()
        assert items.result(WAIT_S) == []
