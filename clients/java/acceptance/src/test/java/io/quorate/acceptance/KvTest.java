package io.quorate.acceptance;

import static io.quorate.acceptance.Support.failure;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.ByteString;
import io.quorate.client.Group;
import io.quorate.client.QuorateClient;
import io.quorate.client.kv.Batch;
import io.quorate.client.kv.BatchCrossesRangesException;
import io.quorate.client.kv.DistributedLock;
import io.quorate.client.kv.Kv;
import io.quorate.client.kv.LockGuard;
import io.quorate.client.kv.PartialWriteException;
import io.quorate.client.kv.Scan;
import io.quorate.junit.QuorateExtension;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;

@Timeout(120)
class KvTest {
    @RegisterExtension
    static final QuorateExtension QUORATE = new QuorateExtension();

    private static final Duration HOUR = Duration.ofHours(1);
    private static final Duration BRIEF = Duration.ofMillis(300);
    private static final ByteString A = bytes("a");
    private static final ByteString Z = bytes("z");

    private static ByteString bytes(String latin1) {
        return ByteString.copyFrom(latin1, StandardCharsets.ISO_8859_1);
    }

    private static Group deploy(String plugin) {
        return QUORATE.deploy(Support.COUNTER.resolveSibling(plugin + ".wasm"));
    }

    private static void manage(Group group, String verb, String... options) throws Exception {
        var command = new ArrayList<>(List.of(System.getenv("QUORATE_BINARY"), "group", verb, group.name()));
        Collections.addAll(command, options);
        Collections.addAll(command, "--server", QUORATE.address(), "--timeout", "60s");
        Process process = new ProcessBuilder(command).redirectErrorStream(true).start();
        String output = ByteString.readFrom(process.getInputStream()).toStringUtf8();
        assertEquals(0, process.waitFor(), output);
    }

    private static void split(Group group) throws Exception {
        manage(group, "shard");
        manage(group, "split", "--at", "m");
    }

    private static void until(BooleanSupplier condition) throws InterruptedException {
        while (!condition.getAsBoolean()) {
            Thread.sleep(20);
        }
    }

    @Test
    void singleKeysSequencesAndExpiry() throws Exception {
        Kv kv = new Kv(deploy("kv"));
        assertEquals(Optional.empty(), kv.putIfAbsent(A, ByteString.EMPTY).get());
        assertEquals(Optional.of(ByteString.EMPTY), kv.putIfAbsent(A, Z).get());
        assertFalse(kv.compareAndPut(A, null, Z).get());
        assertTrue(kv.compareAndPut(A, ByteString.EMPTY, Z).get());
        kv.merge(A, A).get();
        assertEquals(Optional.of(bytes("z,a")), kv.getAndPut(A, Z).get());
        assertTrue(kv.compareAndPut(A, Z, null).get());
        assertFalse(kv.containsKey(A).get());

        assertEquals(new Kv.Sequence(1, 10), kv.allocate(A, 10).get());
        assertEquals(10, kv.lastAllocated(A).get());
        kv.resetSequence(A).get();
        assertEquals(0, kv.lastAllocated(A).get());

        kv.put(A, Z, HOUR).get();
        assertTrue(kv.expiresAt(A).get().isPresent());
        assertTrue(kv.persist(A).get());
        assertEquals(Optional.empty(), kv.expiresAt(A).get());
        assertTrue(kv.expire(A, Duration.ofMillis(1)).get());
        until(() -> kv.get("a").join().isEmpty());
    }

    @Test
    void listsAndScansCrossSplitsAndMerges() throws Exception {
        Group group = deploy("kv");
        Kv kv = new Kv(group);
        var keys = IntStream.range(0, 512)
                .mapToObj(i -> bytes(Character.toString(i / 2).repeat(1 + i % 2)))
                .toList();
        var entries = keys.stream().map(key -> new Kv.Entry(key, key)).toList();
        kv.putAll(entries).get();
        split(group);
        assertEquals(keys.stream().map(Optional::of).toList(), kv.multiGet(keys).get());
        assertEquals(entries, kv.scan(Scan.all().pageSize(100)).get());
        assertEquals(
                entries.subList(510, 512), kv.scan(Scan.prefix(keys.get(510))).get());

        failure(
                BatchCrossesRangesException.class,
                kv.batch(new Batch().delete(A).delete(Z)));
        var writes = List.of(new Kv.CompareAndPut(A, A, A), new Kv.CompareAndPut(Z, A, A));
        assertEquals(List.of(true, false), kv.compareAndPutAll(writes).get());
        var partial = failure(PartialWriteException.class, kv.deleteAll(List.of(ByteString.EMPTY, bytes("zero"))));
        assertEquals(List.of(false, true), partial.applied());

        var descending = kv.iterator(Scan.all().reversed().keysOnly().pageSize(100));
        var found = new ArrayList<>(List.of(descending.next().key()));
        manage(group, "split", "--at", "t");
        manage(group, "merge", "--at", "m");
        descending.forEachRemaining(entry -> found.add(0, entry.key()));
        assertEquals(keys, found);
        assertFalse(descending.hasNext());

        kv.deleteRange(keys.get(1), keys.get(511)).get();
        assertEquals(
                List.of(entries.get(0), entries.get(511)), kv.scan(Scan.all()).get());
    }

    @Test
    void keysAndListsCrossASplitOfAHashedGroup() throws Exception {
        Group group = QUORATE.client().group("test/hashed");
        manage(group, "create", "--plugin", deploy("kv").name() + "@1", "--replicas", "1", "--hashed", "1");
        Kv kv = new Kv(group);
        var keys = IntStream.range(0, 32).mapToObj(i -> bytes("key" + i)).toList();
        kv.putAll(keys.stream().map(key -> new Kv.Entry(key, key)).toList()).get();
        manage(group, "split", "--at", "key0");
        assertEquals(keys.stream().map(Optional::of).toList(), kv.multiGet(keys).get());

        var map = group.refreshRangeMap().get();
        var inOtherRange = keys.stream()
                .map(key -> !map.rangeOf(key).equals(map.rangeOf(keys.get(0))))
                .toList();
        assertTrue(map.hashed() && inOtherRange.contains(true));
        kv.put(keys.get(0), A).get();
        var writes = keys.stream().map(key -> new Kv.CompareAndPut(key, key, Z)).toList();
        assertEquals(inOtherRange, kv.compareAndPutAll(writes).get());
        assertTrue(failure(RuntimeException.class, kv.scan(Scan.all()))
                .getMessage()
                .contains("no key order"));
    }

    @Test
    void aSlowGrantIsRenewedOrWithheld() throws Exception {
        var slowRequests = new AtomicInteger();
        // Without batching, each request calls the token supplier, which can therefore delay it.
        var builder = QuorateClient.builder(QUORATE.address()).batching(false).token(() -> {
            if (slowRequests.getAndDecrement() > 0) {
                assertDoesNotThrow(() -> Thread.sleep(BRIEF.toMillis()));
            }
            return "unused";
        });
        try (var client = builder.timeout(Duration.ofSeconds(60)).build()) {
            Group group = client.group(deploy("lock").name());
            var lock = new DistributedLock(group, A, BRIEF).withoutRenewal();
            slowRequests.set(1);
            long began = System.nanoTime();
            lock.tryLock(HOUR).orElseThrow().lost().get();
            assertTrue(System.nanoTime() - began >= 2 * BRIEF.toNanos(), "a whole lease follows the delay");

            slowRequests.set(Integer.MAX_VALUE);
            assertEquals(Optional.empty(), new DistributedLock(group, Z, BRIEF).tryLock());
            slowRequests.set(0);
        }
    }

    @Test
    void aLockIsReentrantAndPassesToItsWaiterAcrossASplit() throws Exception {
        Group group = deploy("lock");
        var ada = new DistributedLock(group, Z, HOUR).withContext(A);
        var ben = new DistributedLock(group, Z, HOUR);
        LockGuard outer = ada.tryLock().orElseThrow();
        LockGuard inner = ada.tryLock().orElseThrow();
        assertEquals(outer.token(), inner.token());
        inner.close();
        inner.close();
        assertEquals(Optional.empty(), ben.tryLock(Duration.ofMillis(50)));
        var waiter = new FutureTask<>(() -> ben.tryLock(HOUR).orElseThrow());
        new Thread(waiter).start();
        split(group);
        assertEquals(A, ben.holder().orElseThrow().context());
        outer.close();
        try (LockGuard next = waiter.get()) {
            assertTrue(next.isHeld() && next.token() > outer.token());
        }
        assertEquals(Optional.empty(), ada.holder());
    }

    @Test
    void aHolderRenewsItsLeaseAndLearnsOfItsLoss() throws Exception {
        Group group = deploy("lock");
        var brief = new DistributedLock(group, A, BRIEF).withoutRenewal();
        brief.tryLock(HOUR).orElseThrow().lost().get();

        var lock = new DistributedLock(group, Z, Duration.ofSeconds(4));
        LockGuard guard = lock.tryLock().orElseThrow();
        var first = lock.holder().orElseThrow().until();
        until(() -> lock.holder().orElseThrow().until().isAfter(first));
        group.submit("release z " + guard.token()).get();
        guard.lost().get();
        assertFalse(guard.isHeld());
        assertThrows(IllegalMonitorStateException.class, guard::close);
    }
}
