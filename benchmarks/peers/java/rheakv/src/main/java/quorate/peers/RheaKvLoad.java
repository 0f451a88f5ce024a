package quorate.peers;

import com.alipay.sofa.jraft.rhea.client.DefaultRheaKVStore;
import com.alipay.sofa.jraft.rhea.client.RheaKVStore;
import com.alipay.sofa.jraft.rhea.options.configured.PlacementDriverOptionsConfigured;
import com.alipay.sofa.jraft.rhea.options.configured.RheaKVStoreOptionsConfigured;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;

/**
 * Generates load through RheaKV's own client, which batches concurrent requests. Arguments: see
 * {@link LoadGenerator#run}.
 */
public final class RheaKvLoad implements Client {
    private final RheaKVStore store = new DefaultRheaKVStore();

    private RheaKvLoad(String addresses) {
        var options = RheaKVStoreOptionsConfigured.newConfigured()
            .withClusterName(RheaKvStore.CLUSTER)
            .withPlacementDriverOptions(PlacementDriverOptionsConfigured.newConfigured()
                .withFake(true)
                .withRegionRouteTableOptionsList(Regions.routes(addresses))
                .config())
            .config();
        if (!store.init(options)) {
            throw new IllegalStateException("the client did not start");
        }
    }

    /** Runs the workloads from standard input. */
    public static void main(String[] arguments) {
        LoadGenerator.run(arguments, RheaKvLoad::new);
    }

    @Override
    public CompletableFuture<Boolean> put(String key, byte[] value) {
        return store.put(key, value);
    }

    /** RheaKV cannot select a lease read per request, so lease reads run as linearizable reads. */
    @Override
    public CompletableFuture<Boolean> get(String key, Read read) {
        return store.get(key, read != Read.LOCAL).thenApply(Objects::nonNull);
    }
}
