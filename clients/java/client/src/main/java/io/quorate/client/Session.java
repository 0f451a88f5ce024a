package io.quorate.client;

import io.quorate.v1.CloseSessionRequest;
import io.quorate.v1.CommandsGrpc;
import io.quorate.v1.OpenSessionRequest;
import io.quorate.v1.OpenSessionResponse;
import io.quorate.v1.SessionId;
import io.quorate.v1.Ticket;
import java.time.Duration;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;

/** The client's session in one group or range. Commands wait in order until it is open and its window has room. */
final class Session {
    private final Cluster cluster;
    private final String group;
    private final Set<Command> waiting = new LinkedHashSet<>();
    /** In ascending order of sequence numbers. */
    private final Set<Command> inFlight = new LinkedHashSet<>();

    private Operation<OpenSessionResponse> opening;
    private SessionId id;
    private long window;
    private long nextSequence = 1;

    Session(Cluster cluster, String group) {
        this.cluster = cluster;
        this.group = group;
    }

    void enter(Command command) {
        if (hasRoom()) {
            admit(command);
            return;
        }
        waiting.add(command);
        command.awaitDeadline();
        if (id == null && opening == null) {
            open(command.timeout);
        }
    }

    void leave(Command command) {
        (command.sequence == 0 ? waiting : inFlight).remove(command);
        admitWaiting();
        if (id == null && waiting.isEmpty()) {
            opening.abandon();
            cluster.sessions.remove(group, this);
        }
    }

    Ticket ticket(long sequence) {
        return Ticket.newBuilder()
                .setSession(id)
                .setSequence(sequence)
                .setAnsweredBelow(answeredBelow())
                .build();
    }

    /** Explains why a command has no sequence number yet. */
    RuntimeException waitError() {
        return id == null ? withoutAmbiguity(opening.deadlineError()) : Failure.timedOut();
    }

    /** Restarts the waiting commands without this session. Those in flight keep their tickets. */
    void expired() {
        cluster.sessions.remove(group, this);
        List<Command> moved = List.copyOf(waiting);
        waiting.clear();
        moved.forEach(Command::beginInRange);
    }

    CompletableFuture<Void> close(Duration timeout) {
        var closed = new CompletableFuture<Void>();
        var request =
                CloseSessionRequest.newBuilder().setGroup(group).setSession(id).build();
        new ManagementCall<>(
                        cluster,
                        group,
                        timeout,
                        CommandsGrpc.getCloseSessionMethod(),
                        List.of(request),
                        Function.identity())
                .start((response, error) -> closed.complete(null));
        return closed;
    }

    private void open(Duration timeout) {
        var request = OpenSessionRequest.newBuilder()
                .setGroup(group)
                .setTimeoutMs(cluster.settings.sessionTimeout().toMillis())
                .build();
        opening = new ManagementCall<>(
                cluster, group, timeout, CommandsGrpc.getOpenSessionMethod(), List.of(request), Function.identity());
        opening.start(this::opened);
    }

    private void opened(OpenSessionResponse response, RuntimeException error) {
        if (error == null) {
            id = response.getSession();
            window = Math.max(1, response.getCommandsMax());
            admitWaiting();
            return;
        }
        if (cluster.detectUser(error)) {
            expired();
            return;
        }
        // A command with a later deadline is not bound by that of the command that started the opening.
        boolean timedOut = !cluster.closed && opening.remainingNanos() <= 0;
        for (Command command : List.copyOf(waiting)) {
            if (!timedOut || command.remainingNanos() <= Operation.RETRY_MIN_NANOS) {
                command.fail(withoutAmbiguity(error));
            }
        }
        if (!waiting.isEmpty()) {
            open(waiting.iterator().next().timeout);
        }
    }

    /** Only the opening has an unknown outcome; the commands were never sent. */
    private static RuntimeException withoutAmbiguity(RuntimeException error) {
        return Operation.hasReason(error, "OUTCOME_UNKNOWN") ? Failure.timedOut() : error;
    }

    private long answeredBelow() {
        return inFlight.isEmpty() ? nextSequence : inFlight.iterator().next().sequence;
    }

    private boolean hasRoom() {
        return !cluster.closed && nextSequence - answeredBelow() < window;
    }

    private void admitWaiting() {
        while (!waiting.isEmpty() && hasRoom()) {
            Command command = waiting.iterator().next();
            waiting.remove(command);
            admit(command);
        }
    }

    private void admit(Command command) {
        command.sequence = nextSequence++;
        inFlight.add(command);
        command.attempt();
    }
}
