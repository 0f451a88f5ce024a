package io.quorate.acceptance;

import com.google.protobuf.ByteString;
import io.quorate.client.Answer;
import io.quorate.client.ConsumerInfo;
import io.quorate.client.QueryReply;
import io.quorate.client.QuorateException;
import io.quorate.client.RejectionException;
import io.quorate.client.Reply;
import io.quorate.client.TrapException;
import io.quorate.client.UnknownOutcomeException;
import io.quorate.client.WatchItem;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletionException;

/** The fields of a response in the driver protocol. */
record Response(Map<String, Object> fields) {
    private static final int PAYLOAD_BYTES_MAX = 1 << 20;

    static Response result(String result) {
        return new Response(new HashMap<>()).with("result", result);
    }

    static Response ok() {
        return result("ok");
    }

    static Response of(Reply reply) {
        return result("reply")
                .payload(reply.payload())
                .with("index", reply.position().index())
                .with("repeated", reply.repeated());
    }

    static Response of(QueryReply reply) {
        return result("reply").payload(reply.payload()).with("index", reply.index());
    }

    static Response of(Optional<Answer<ByteString>> next) {
        if (next.isEmpty()) {
            return result("end");
        }
        Answer<ByteString> answer = next.get();
        return answer.error() == null ? of(new QueryReply(answer.value(), answer.index())) : of(answer.error());
    }

    static Response of(List<ConsumerInfo> consumers) {
        var objects = consumers.stream()
                .map(each ->
                        Map.of("name", each.name(), "cursor", each.cursor(), "pending_events", each.pendingEvents()));
        return ok().with("consumers", objects.toList());
    }

    static Response of(WatchItem item) {
        if (item instanceof WatchItem.Event event) {
            String key = event.key()
                    .map(bytes -> Base64.getEncoder().encodeToString(bytes.toByteArray()))
                    .orElse(null);
            return result("event")
                    .payload(event.payload())
                    .with("topic", event.topic())
                    .with("event_id", event.id())
                    .with("key", key)
                    .with("index", event.position().index())
                    .with("cursor", event.cursor());
        } else if (item instanceof WatchItem.Progress progress) {
            return result("progress").with("cursor", progress.cursor());
        } else if (item instanceof WatchItem.Snapshot snapshot) {
            return of(snapshot.reply()).with("result", "snapshot");
        }
        return result(item instanceof WatchItem.Gap ? "gap" : "end");
    }

    static Response of(Throwable thrown) {
        if (thrown instanceof CompletionException) {
            return of(thrown.getCause());
        } else if (thrown instanceof RejectionException rejection) {
            return result("rejection").payload(rejection.payload());
        } else if (thrown instanceof TrapException trap) {
            return result("trap")
                    .with("kind", trap.kind().name().replace("TRAP_KIND_", "").toLowerCase(Locale.ROOT));
        } else if (thrown instanceof QuorateException error) {
            return result("error")
                    .with("reason", error.reason())
                    .with("cause", error.likelyCause())
                    .with("remedy", error.remedy())
                    .with("message", error.toString());
        } else if (thrown instanceof CancellationException) {
            return result("cancelled");
        }
        return result(thrown instanceof UnknownOutcomeException ? "unknown" : "crash")
                .with("message", thrown + ", caused by " + thrown.getCause());
    }

    Response with(String name, Object value) {
        fields.put(name, value);
        return this;
    }

    private Response payload(ByteString bytes) {
        return bytes.size() > PAYLOAD_BYTES_MAX
                ? with("size", bytes.size())
                : with("payload", Base64.getEncoder().encodeToString(bytes.toByteArray()));
    }
}
