package io.quorate.client;

import com.google.protobuf.ByteString;
import io.quorate.v1.BatchRequest;
import io.quorate.v1.BatchedAnswer;
import io.quorate.v1.BatchedCommand;
import io.quorate.v1.CommandsGrpc;
import io.quorate.v1.Outcome;
import io.quorate.v1.SubmitRequest;
import io.quorate.v1.SubmitResponse;
import io.quorate.v1.TrapKind;
import java.util.List;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.TimeUnit;

/** A command. After an ambiguous attempt, it ends with the plugin's outcome or as unknown. */
final class Command extends RoutedOperation<Reply> implements BatchStream.Request {
    /** Limits the sessions that one command opens if each expires immediately. */
    private static final int RENEWALS_MAX = 3;

    private static final int REFUSALS_PER_TICKET = 3;
    /** An end user's idempotency key may expire after five minutes, so a later retry could apply twice. */
    private static final long USER_RETRY_NANOS = TimeUnit.MINUTES.toNanos(4);

    /** The sequence number in the session; 0 while the command waits for one. */
    long sequence;

    private final ByteString payload;
    private final SubmitOptions options;
    private final long startedMillis = System.currentTimeMillis();
    private String key;
    private boolean usesSession;
    private Session session;
    private int renewals;
    private int refusals;

    Command(Cluster cluster, String group, RoutingKey routingKey, ByteString payload, SubmitOptions options) {
        super(cluster, group, routingKey, options.timeout);
        this.payload = Objects.requireNonNull(payload, "command");
        this.options = options;
        key = options.key;
        usesSession = options.session;
        repeatable = usesSession || !key.isEmpty();
        reportsUnknown = true;
    }

    @Override
    boolean duplicates(Attempt attempt) {
        return attempt.sent;
    }

    @Override
    boolean settles(RuntimeException refusal) {
        // The session stores this refusal as the ticket's answer.
        return usesSession && hasReason(refusal, "WRONG_RANGE");
    }

    @Override
    boolean repeatableElsewhere() {
        // Unlike a session, the outcome of an idempotency key moves with the routing key.
        return !key.isEmpty();
    }

    @Override
    boolean keyMayExpire() {
        // The deadline is not enough, because its clock stops while the device sleeps.
        return cluster.endUser
                && !key.isEmpty()
                && TimeUnit.MILLISECONDS.toNanos(System.currentTimeMillis() - startedMillis) > USER_RETRY_NANOS;
    }

    @Override
    void beginInRange() {
        if (cluster.endUser && repeatable) {
            key = usesSession ? UUID.randomUUID().toString() : key;
            usesSession = false;
            session = null;
            limitRemaining(USER_RETRY_NANOS);
        }
        if (usesSession) {
            sequence = 0;
            session = cluster.sessions.computeIfAbsent(group, name -> new Session(cluster, name));
            session.enter(this);
        } else {
            attempt();
        }
    }

    @Override
    void send(Attempt attempt) {
        if (key.isEmpty() || cluster.acceptsKeys) {
            transmit(attempt);
        } else {
            KeyProbe.before(attempt, () -> transmit(attempt));
        }
    }

    private void transmit(Attempt attempt) {
        if (attempt.connection.batches(bytes())) {
            attempt.connection.stream().add(this, attempt);
            return;
        }
        var request =
                SubmitRequest.newBuilder().setGroup(group).setCommand(payload).setIdempotencyKey(key);
        if (session != null) {
            request.setTicket(session.ticket(sequence));
        }
        if (routingKey != null) {
            request.setRoute(routingKey.toMessage());
        }
        attempt.call(
                CommandsGrpc.getSubmitMethod(),
                List.of(request.build()),
                options.traceparent,
                response -> applied(attempt, response));
    }

    @Override
    public int bytes() {
        return payload.size() + keyBytes() + group.length() + key.length() + options.traceparent.length();
    }

    @Override
    public void addTo(BatchRequest.Builder message, long streamSequence, int alias) {
        var command = BatchedCommand.newBuilder()
                .setSequence(streamSequence)
                .setGroup(alias)
                .setCommand(payload)
                .setIdempotencyKey(key)
                .setTimeoutMs(remainingMillis())
                .setTraceparent(options.traceparent);
        if (session != null) {
            command.setTicket(session.ticket(sequence));
        }
        if (routingKey != null) {
            command.setRoute(routingKey.toMessage());
        }
        message.addCommands(command);
    }

    @Override
    public void answered(Attempt attempt, BatchedAnswer answer) {
        applied(attempt, answer.getApplied());
    }

    private void applied(Attempt attempt, SubmitResponse response) {
        cluster.leaders.put(group, attempt.connection.address);
        cluster.acceptsKeys |= !key.isEmpty();
        Outcome outcome = response.getOutcome();
        Position position = Position.of(response.getPosition());
        if (outcome.getTrapped().getKind() == TrapKind.TRAP_KIND_ENTRY_FULL) {
            retry(attempt, new TrapException(outcome.getTrapped(), position.index()));
        } else {
            boolean repeated = response.getRepeated();
            conclude(outcome, new Reply(outcome.getReply(), position, repeated), position.index(), repeated);
        }
    }

    @Override
    RuntimeException deadlineError() {
        return session != null && sequence == 0 ? session.waitError() : super.deadlineError();
    }

    @Override
    boolean restarts(QuorateException error) {
        boolean needsNewTicket = session != null && cluster.detectUser(error);
        if (session != null && hasReason(error, "SESSION_EXPIRED")) {
            session.expired();
            needsNewTicket = renewals++ < RENEWALS_MAX;
        } else if (session != null && hasReason(error, "SESSION_WINDOW_FULL")) {
            // Replies to later commands can fill the session, and stay there while this sequence number is open.
            needsNewTicket = ++refusals % REFUSALS_PER_TICKET == 0;
        }
        if (!needsNewTicket || ambiguous()) {
            return false;
        }
        cancelAttempts();
        release();
        beginInRange();
        return true;
    }

    @Override
    void release() {
        super.release();
        if (session != null) {
            session.leave(this);
            session = null;
        }
    }
}
