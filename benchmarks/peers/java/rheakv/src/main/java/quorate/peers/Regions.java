package quorate.peers;

import com.alipay.sofa.jraft.option.NodeOptions;
import com.alipay.sofa.jraft.rhea.options.RegionEngineOptions;
import com.alipay.sofa.jraft.rhea.options.RegionRouteTableOptions;
import java.util.ArrayList;
import java.util.List;

/** The regions between the comma-separated keys of the system property {@code borders}. */
final class Regions {
    private static final String[] BORDERS = Dataset.SHARDED ? System.getProperty("borders").split(",") : new String[0];
    /** The ID of the region that a store creates if none is configured. */
    private static final long DEFAULT_REGION = -1;
    /** With the default of one second, leaders step down while the JVMs compete for a few cores. */
    private static final int ELECTION_TIMEOUT_MS = 5000;

    private Regions() {}

    static List<RegionRouteTableOptions> routes(String addresses) {
        List<RegionRouteTableOptions> routes = new ArrayList<>();
        for (int index = 0; index <= BORDERS.length; index++) {
            var route = new RegionRouteTableOptions();
            route.setRegionId(Dataset.SHARDED ? index + 1 : DEFAULT_REGION);
            route.setInitialServerList(addresses);
            if (index > 0) {
                route.setStartKey(BORDERS[index - 1]);
            }
            if (index < BORDERS.length) {
                route.setEndKey(BORDERS[index]);
            }
            routes.add(route);
        }
        return routes;
    }

    static List<RegionEngineOptions> engines(String addresses) {
        List<RegionEngineOptions> engines = new ArrayList<>();
        for (RegionRouteTableOptions route : routes(addresses)) {
            var engine = new RegionEngineOptions();
            engine.setRegionId(route.getRegionId());
            engine.setStartKey(route.getStartKey());
            engine.setEndKey(route.getEndKey());
            engine.setNodeOptions(nodeOptions());
            engines.add(engine);
        }
        return engines;
    }

    /** By default, each region has its own timer threads, whose ticks would saturate a small machine. */
    private static NodeOptions nodeOptions() {
        var options = new NodeOptions();
        options.setSharedTimerPool(true);
        options.setSharedElectionTimer(true);
        options.setSharedVoteTimer(true);
        options.setSharedStepDownTimer(true);
        options.setSharedSnapshotTimer(true);
        options.setElectionTimeoutMs(ELECTION_TIMEOUT_MS);
        return options;
    }
}
