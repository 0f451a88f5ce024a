package quorate.peers;

import com.alipay.sofa.jraft.RouteTable;
import com.alipay.sofa.jraft.conf.Configuration;
import com.alipay.sofa.jraft.entity.PeerId;
import com.alipay.sofa.jraft.error.RemotingException;
import com.alipay.sofa.jraft.option.CliOptions;
import com.alipay.sofa.jraft.rpc.impl.cli.CliClientServiceImpl;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;

/** Sends load to the leader over one connection of JRaft's RPC. Arguments: see {@link LoadGenerator#run}. */
public final class SofaJraftLoad implements Client {
    private static final int TIMEOUT_MS = 5000;

    private final RouteTable routes = RouteTable.getInstance();
    private final CliClientServiceImpl connection = new CliClientServiceImpl();

    private SofaJraftLoad(String addresses) {
        Configuration all = new Configuration();
        all.parse(addresses);
        routes.updateConfiguration(Request.GROUP, all);
        connection.init(new CliOptions());
    }

    /** Runs the workloads from standard input. */
    public static void main(String[] arguments) {
        LoadGenerator.run(arguments, SofaJraftLoad::new);
    }

    @Override
    public CompletableFuture<Boolean> put(String key, byte[] value) {
        return send(new Request.Put(key, value)).thenApply(Request.DONE::equals);
    }

    @Override
    public CompletableFuture<Boolean> get(String key, Read read) {
        return send(new Request.Get(key, read)).thenApply(byte[].class::isInstance);
    }

    private CompletableFuture<Object> send(Object request) {
        var reply = new CompletableFuture<Object>();
        try {
            connection.getRpcClient().invokeAsync(leader().getEndpoint(), request, (answer, error) -> {
                if (error == null) {
                    reply.complete(answer);
                } else {
                    reply.completeExceptionally(error);
                }
            }, TIMEOUT_MS);
        } catch (InterruptedException | RemotingException | TimeoutException error) {
            reply.completeExceptionally(error);
        }
        return reply;
    }

    private PeerId leader() throws InterruptedException, TimeoutException {
        PeerId known = routes.selectLeader(Request.GROUP);
        if (known != null) {
            return known;
        }
        routes.refreshLeader(connection, Request.GROUP, TIMEOUT_MS);
        PeerId found = routes.selectLeader(Request.GROUP);
        if (found == null) {
            throw new TimeoutException("the group has no leader");
        }
        return found;
    }
}
