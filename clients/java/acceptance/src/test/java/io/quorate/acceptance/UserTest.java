package io.quorate.acceptance;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.Any;
import com.google.protobuf.ByteString;
import com.google.rpc.Code;
import com.google.rpc.ErrorInfo;
import com.google.rpc.Status;
import generated.Probe;
import io.grpc.Server;
import io.grpc.netty.shaded.io.grpc.netty.NettyServerBuilder;
import io.grpc.protobuf.StatusProto;
import io.grpc.stub.StreamObserver;
import io.quorate.client.Group;
import io.quorate.client.QuorateClient;
import io.quorate.client.typed.TypedRejectionException;
import io.quorate.v1.CommandsGrpc;
import io.quorate.v1.GroupsGrpc;
import io.quorate.v1.ListRangesRequest;
import io.quorate.v1.ListRangesResponse;
import io.quorate.v1.LiveQueryRequest;
import io.quorate.v1.LiveQueryResponse;
import io.quorate.v1.OpenSessionRequest;
import io.quorate.v1.OpenSessionResponse;
import io.quorate.v1.Outcome;
import io.quorate.v1.QueryResponse;
import io.quorate.v1.SubmitRequest;
import io.quorate.v1.SubmitResponse;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Commands and live queries on a fake node that treats every caller as an end user. */
@Timeout(120)
class UserTest {
    private final Queue<Consumer<StreamObserver<LiveQueryResponse>>> script = new ConcurrentLinkedQueue<>();
    private final List<SubmitRequest> commands = new CopyOnWriteArrayList<>();
    private Server server;
    private QuorateClient client;
    private Group group;

    private final class Node implements CommandsGrpc.AsyncService, GroupsGrpc.AsyncService {
        @Override
        public void ranges(ListRangesRequest request, StreamObserver<ListRangesResponse> response) {
            refuse(response, "PERMISSION_DENIED", Map.of("jwt", "user"));
        }

        @Override
        public void openSession(OpenSessionRequest request, StreamObserver<OpenSessionResponse> response) {
            refuse(response, "PERMISSION_DENIED", Map.of("jwt", "user"));
        }

        @Override
        public void liveQuery(LiveQueryRequest request, StreamObserver<LiveQueryResponse> response) {
            if (script.isEmpty()) {
                CommandsGrpc.AsyncService.super.liveQuery(request, response);
            } else {
                script.remove().accept(response);
            }
        }

        @Override
        public void submit(SubmitRequest request, StreamObserver<SubmitResponse> response) {
            commands.add(request);
            if (commands.stream().filter(request::equals).count() == 1) {
                refuse(response, request.hasRoute() ? "WRONG_RANGE" : "OUTCOME_UNKNOWN", Map.of());
            } else {
                response.onNext(
                        SubmitResponse.newBuilder().setOutcome(reply("a")).build());
                response.onCompleted();
            }
        }
    }

    @BeforeEach
    void start() throws IOException {
        server = NettyServerBuilder.forAddress(new InetSocketAddress("127.0.0.1", 0))
                .addService(CommandsGrpc.bindService(new Node()))
                .addService(GroupsGrpc.bindService(new Node()))
                .directExecutor()
                .build()
                .start();
        client = QuorateClient.builder("127.0.0.1:" + server.getPort())
                .batching(false)
                .timeout(Duration.ofMinutes(1))
                .build();
        group = client.group("test/probe");
    }

    @AfterEach
    void stop() {
        client.close();
        server.shutdownNow();
    }

    @Test
    void eachCommandKeepsItsOwnKeyAcrossRetries() throws Exception {
        group.submit("a").get();
        group.forKey("k").submit("a").get();
        assertEquals(
                2,
                commands.stream()
                        .map(SubmitRequest::getIdempotencyKey)
                        .distinct()
                        .count());
        for (SubmitRequest command : commands) {
            assertFalse(command.hasTicket());
            assertNotEquals("", command.getIdempotencyKey());
        }
    }

    @Test
    void liveQueryDeliversEachAnswerOnceAcrossStreams() throws Exception {
        var forbidden = ByteString.copyFromUtf8("{\"code\":\"FORBIDDEN\",\"message\":\"\"}");
        script.add(stream ->
                end(stream, "TOKEN_INVALID", reply("a"), Outcome.newBuilder().setRejection(forbidden), reply("b")));
        script.add(stream -> refuse(stream, "QUOTA_EXCEEDED", Map.of()));
        script.add(stream -> refuse(stream, "TOKEN_MISSING", Map.of()));
        script.add(stream -> end(stream, "TOKEN_INVALID", reply("b").setFuel(7)));
        script.add(stream -> end(stream, "WRONG_RANGE", reply("c")));
        try (var live = new Probe(group).liveNative(Probe.Values.builder().build())) {
            var answers = live.iterator();
            assertEquals("a", answers.next().value());
            assertEquals(
                    "FORBIDDEN",
                    assertInstanceOf(
                                    TypedRejectionException.class,
                                    answers.next().error())
                            .code());
            assertEquals("b", answers.next().value());
            assertEquals("c", answers.next().value());
            assertEquals("NOT_FINALIZED", Support.reason(live.next()));
            assertEquals("NOT_FINALIZED", Support.reason(live.next()));
        }
    }

    @Test
    void cancelledReadLosesNoAnswerAndClosingEndsTheNext() throws Exception {
        var opened = new CompletableFuture<StreamObserver<LiveQueryResponse>>();
        script.add(stream -> {
            stream.onNext(LiveQueryResponse.getDefaultInstance());
            opened.complete(stream);
        });
        var live = group.live("get");
        assertTrue(live.next().cancel(false));
        send(opened.get(), reply("a"));
        assertEquals(reply("a").getReply(), live.next().get().orElseThrow().value());
        var pending = live.next();
        client.close();
        assertTrue(pending.get().isEmpty());
    }

    private static Outcome.Builder reply(String text) {
        return Outcome.newBuilder().setReply(ByteString.copyFromUtf8('"' + text + '"'));
    }

    private static void send(StreamObserver<LiveQueryResponse> stream, Outcome.Builder outcome) {
        stream.onNext(LiveQueryResponse.newBuilder()
                .setAnswer(QueryResponse.newBuilder().setOutcome(outcome))
                .build());
    }

    private static void end(StreamObserver<LiveQueryResponse> stream, String reason, Outcome.Builder... outcomes) {
        List.of(outcomes).forEach(outcome -> send(stream, outcome));
        refuse(stream, reason, Map.of());
    }

    private static void refuse(StreamObserver<?> response, String reason, Map<String, String> metadata) {
        var info = ErrorInfo.newBuilder().setDomain("quorate").setReason(reason).putAllMetadata(metadata);
        var status = Status.newBuilder().setCode(Code.ABORTED_VALUE).addDetails(Any.pack(info.build()));
        response.onError(StatusProto.toStatusRuntimeException(status.build()));
    }
}
