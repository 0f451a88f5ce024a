package io.quorate.acceptance;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.quorate.client.Group;
import io.quorate.client.Watch;
import io.quorate.client.WatchItem;
import io.quorate.client.WatchOptions;
import io.quorate.junit.QuorateExtension;
import io.quorate.v1.GroupLimits;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;

@Timeout(value = 120, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class WatchTest {
    @RegisterExtension
    static final QuorateExtension QUORATE = new QuorateExtension();

    private static final GroupLimits RETAINING =
            GroupLimits.newBuilder().setEventRetentionMs(3_600_000).build();

    @Test
    void cursorDoesNotPassUnreadEvents() {
        Group counter = QUORATE.deploy(Support.COUNTER, RETAINING);
        try (Watch first = counter.watch().join()) {
            Support.increment(counter, 100);
            assertEquals("1", event(first).text());
            try (Watch second =
                    counter.watch(WatchOptions.after(first.cursor())).join()) {
                IntStream.rangeClosed(2, 100)
                        .forEach(i ->
                                assertEquals(String.valueOf(i), event(second).text()));
            }
        }
    }

    @Test
    void cancelledReadsLoseNothing() {
        Group counter = QUORATE.deploy(Support.COUNTER, RETAINING);
        try (Watch watch = counter.watch().join()) {
            CompletableFuture<WatchItem> pending = watch.next();
            assertThrows(IllegalStateException.class, watch::next);
            assertTrue(pending.cancel(true));
            Support.increment(counter, 1000);
            for (int i = 1; i <= 1000; i++) {
                CompletableFuture<WatchItem> read = watch.next();
                var event = read.cancel(true) ? event(watch) : (WatchItem.Event) read.join();
                assertEquals(String.valueOf(i), event.text());
            }
        }
    }

    @Test
    void consumerResumesAfterItsAcknowledgement() {
        Group counter = QUORATE.deploy(Support.COUNTER, RETAINING);
        assertTrue(counter.createConsumer("billing").join());
        Support.increment(counter, 3);
        for (String expected : List.of("1", "2")) {
            try (Watch watch = counter.watch(WatchOptions.consumer("billing")).join()) {
                assertEquals(expected, event(watch).text());
                counter.acknowledge("billing", watch.cursor()).join();
            }
        }
        assertEquals(1, counter.listConsumers().join().get(0).pendingEvents());
        assertTrue(counter.deleteConsumer("billing").join());
        assertEquals("CONSUMER_NOT_FOUND", Support.reason(counter.watch(WatchOptions.consumer("billing"))));
    }

    @Test
    void followerIteratesOverTheStateAndLaterEventsUntilClosed() {
        Group counter = QUORATE.deploy(Support.COUNTER);
        Support.increment(counter, 2);
        Watch watch = counter.follow("get").join();
        var seen = new ArrayList<String>();
        for (WatchItem item : watch) {
            if (item instanceof WatchItem.Snapshot snapshot) {
                seen.add("state " + snapshot.reply().text());
                counter.submit("add 1").join();
            } else if (item instanceof WatchItem.Event event) {
                seen.add(event.topic() + " " + event.text());
                watch.close();
            }
        }
        assertEquals(List.of("state 2", "changed 3"), seen);
    }

    @Test
    void interruptEndsTheIteration() {
        try (Watch watch = QUORATE.deploy(Support.COUNTER).watch().join()) {
            Thread.currentThread().interrupt();
            assertThrows(CancellationException.class, watch.iterator()::hasNext);
            assertTrue(Thread.interrupted());
        }
    }

    private static WatchItem.Event event(Watch watch) {
        return assertInstanceOf(WatchItem.Event.class, watch.next().join());
    }
}
