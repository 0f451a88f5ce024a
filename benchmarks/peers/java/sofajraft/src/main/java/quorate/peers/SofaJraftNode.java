package quorate.peers;

import com.alipay.sofa.jraft.Closure;
import com.alipay.sofa.jraft.Node;
import com.alipay.sofa.jraft.RaftGroupService;
import com.alipay.sofa.jraft.Status;
import com.alipay.sofa.jraft.closure.ReadIndexClosure;
import com.alipay.sofa.jraft.conf.Configuration;
import com.alipay.sofa.jraft.entity.PeerId;
import com.alipay.sofa.jraft.entity.Task;
import com.alipay.sofa.jraft.option.NodeOptions;
import com.alipay.sofa.jraft.option.ReadOnlyOption;
import com.alipay.sofa.jraft.rpc.RaftRpcServerFactory;
import com.alipay.sofa.jraft.rpc.RpcContext;
import com.alipay.sofa.jraft.rpc.RpcProcessor;
import com.alipay.sofa.jraft.rpc.RpcServer;
import java.io.OutputStream;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.CompletableFuture;

/** Runs one node of the group. Arguments: DIRECTORY OWN_ADDRESS ALL_ADDRESSES. Exits when its standard input closes. */
public final class SofaJraftNode {
    private final Pairs pairs = new Pairs();
    private final CompletableFuture<Node> started = new CompletableFuture<>();

    /** Runs the node. */
    public static void main(String[] arguments) throws Exception {
        new SofaJraftNode().start(Files.createDirectories(Path.of(arguments[0])), arguments[1], arguments[2]);
        System.in.transferTo(OutputStream.nullOutputStream());
        Runtime.getRuntime().halt(0);
    }

    private void start(Path directory, String address, String addresses) {
        PeerId self = PeerId.parsePeer(address);
        Configuration all = new Configuration();
        all.parse(addresses);
        // All other options are JRaft's defaults, including a synced log in RocksDB.
        NodeOptions options = new NodeOptions();
        options.setInitialConf(all);
        options.setFsm(pairs);
        options.setLogUri(directory.resolve("log").toString());
        options.setRaftMetaUri(directory.resolve("meta").toString());
        if (!options.getRaftOptions().isSync()) {
            throw new IllegalStateException("the log is not synced");
        }
        RpcServer server = RaftRpcServerFactory.createRaftRpcServer(self.getEndpoint());
        server.registerProcessor(new Processor<>(Request.Put.class, this::put));
        server.registerProcessor(new Processor<>(Request.Get.class, this::get));
        started.complete(new RaftGroupService(Request.GROUP, self, options, server).start());
    }

    /** Answers once the command is applied. */
    private void put(RpcContext context, Request.Put put) {
        Closure done = status -> context.sendResponse(status.isOk() ? Request.DONE : status.toString());
        started.join().apply(new Task(ByteBuffer.wrap(put.command), done));
    }

    private void get(RpcContext context, Request.Get get) {
        if (get.read.equals(Client.Read.LOCAL.name())) {
            context.sendResponse(pairs.get(get.key));
            return;
        }
        boolean byLease = get.read.equals(Client.Read.LEASE.name());
        var kind = byLease ? ReadOnlyOption.ReadOnlyLeaseBased : ReadOnlyOption.ReadOnlySafe;
        started.join().readIndex(kind, new byte[0], new ReadIndexClosure() {
            @Override
            public void run(Status status, long index, byte[] unused) {
                context.sendResponse(status.isOk() ? pairs.get(get.key) : status.toString());
            }
        });
    }

    private interface Handler<T> {
        void handle(RpcContext context, T request);
    }

    private record Processor<T>(Class<T> type, Handler<T> handler) implements RpcProcessor<T> {
        @Override
        public void handleRequest(RpcContext context, T request) {
            handler.handle(context, request);
        }

        @Override
        public String interest() {
            return type.getName();
        }
    }
}
