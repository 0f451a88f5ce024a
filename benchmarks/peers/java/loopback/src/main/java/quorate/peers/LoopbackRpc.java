package quorate.peers;

import com.alipay.sofa.jraft.rpc.RpcServer;
import com.alipay.sofa.jraft.rpc.impl.BoltRaftRpcFactory;
import com.alipay.sofa.jraft.rpc.impl.BoltRpcServer;
import com.alipay.sofa.jraft.util.Endpoint;
import com.alipay.sofa.jraft.util.SPI;

/** JRaft's default RPC, bound only to the node's own address instead of all interfaces. */
@SPI(priority = 1)
public final class LoopbackRpc extends BoltRaftRpcFactory {
    @Override
    public RpcServer createRpcServer(Endpoint endpoint, ConfigHelper<RpcServer> helper) {
        var bolt = new com.alipay.remoting.rpc.RpcServer(endpoint.getIp(), endpoint.getPort(), true);
        RpcServer server = new BoltRpcServer(bolt);
        if (helper != null) {
            helper.config(server);
        }
        return server;
    }
}
