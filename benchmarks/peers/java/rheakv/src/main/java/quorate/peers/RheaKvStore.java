package quorate.peers;

import com.alipay.sofa.jraft.entity.PeerId;
import com.alipay.sofa.jraft.rhea.client.DefaultRheaKVStore;
import com.alipay.sofa.jraft.rhea.options.configured.PlacementDriverOptionsConfigured;
import com.alipay.sofa.jraft.rhea.options.configured.RheaKVStoreOptionsConfigured;
import com.alipay.sofa.jraft.rhea.options.configured.RocksDBOptionsConfigured;
import com.alipay.sofa.jraft.rhea.options.configured.StoreEngineOptionsConfigured;
import java.io.OutputStream;

/**
 * Runs one of three stores with RheaKV's defaults, except for its {@link Regions}. Arguments: DIRECTORY OWN_ADDRESS
 * ALL_ADDRESSES. Exits when its standard input closes.
 */
public final class RheaKvStore {
    static final String CLUSTER = "peers";

    private RheaKvStore() {}

    /** Runs the store. */
    public static void main(String[] arguments) throws Exception {
        var database = RocksDBOptionsConfigured.newConfigured().withDbPath(arguments[0] + "/db").config();
        var engine = StoreEngineOptionsConfigured.newConfigured()
            .withRocksDBOptions(database)
            .withRaftDataPath(arguments[0] + "/raft")
            .withServerAddress(PeerId.parsePeer(arguments[1]).getEndpoint())
            .config();
        if (Dataset.SHARDED) {
            engine.setRegionEngineOptionsList(Regions.engines(arguments[2]));
        }
        var options = RheaKVStoreOptionsConfigured.newConfigured()
            .withClusterName(CLUSTER)
            .withInitialServerList(arguments[2])
            .withStoreEngineOptions(engine)
            .withPlacementDriverOptions(PlacementDriverOptionsConfigured.newConfigured().withFake(true).config())
            .config();
        if (!new DefaultRheaKVStore().init(options)) {
            throw new IllegalStateException("the store did not start");
        }
        System.in.transferTo(OutputStream.nullOutputStream());
        Runtime.getRuntime().halt(0);
    }
}
