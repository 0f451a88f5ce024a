package io.quorate.client;

import io.grpc.EquivalentAddressGroup;
import io.grpc.Grpc;
import io.grpc.LoadBalancerProvider;
import io.grpc.LoadBalancerRegistry;
import io.grpc.ManagedChannelBuilder;
import io.grpc.ManagedChannelRegistry;
import io.grpc.NameResolver;
import io.grpc.NameResolverProvider;
import io.grpc.NameResolverRegistry;
import io.grpc.Status;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.SocketAddress;
import java.net.URI;
import java.util.List;
import java.util.stream.Stream;

/** Creates gRPC channels that do not depend on how the application was packaged. */
final class Channels {
    private static final String SCHEME = "quorate";

    static {
        NameResolverRegistry.getDefaultRegistry().register(new Provider());
    }

    private Channels() {}

    /** Throws if gRPC cannot find its own parts. Otherwise, every call would fail as if the node were down. */
    static void prepare(Cluster.Settings settings) {
        try {
            LoadBalancerRegistry balancers = LoadBalancerRegistry.getDefaultRegistry();
            if (balancers.getProvider("pick_first") == null) {
                // A shaded JAR keeps only one of the service files with the same name, unless it merges them.
                Class<?> provider = Class.forName("io.grpc.internal.PickFirstLoadBalancerProvider");
                balancers.register(
                        (LoadBalancerProvider) provider.getConstructor().newInstance());
            }
            builder(settings, settings.addresses().get(0));
        } catch (ReflectiveOperationException | ManagedChannelRegistry.ProviderNotFoundException e) {
            var error = new QuorateException(
                    "INTERNAL",
                    "gRPC cannot find its transport or load balancer",
                    "the application's JAR lacks the files META-INF/services/io.grpc.*, or the classes that they name",
                    "use ServicesResourceTransformer in maven-shade-plugin, or mergeServiceFiles() in Gradle Shadow");
            error.initCause(e);
            throw error;
        }
    }

    static ManagedChannelBuilder<?> builder(Cluster.Settings settings, String address) {
        ManagedChannelBuilder<?> builder = Grpc.newChannelBuilder(SCHEME + "://" + address + "/", settings.security());
        return settings.useProxy() ? builder : builder.proxyDetector(target -> null);
    }

    private static final class Provider extends NameResolverProvider {
        @Override
        public NameResolver newNameResolver(URI target, NameResolver.Args args) {
            return SCHEME.equals(target.getScheme()) ? new Resolver(target.getAuthority(), args) : null;
        }

        @Override
        public String getDefaultScheme() {
            return SCHEME;
        }

        @Override
        protected boolean isAvailable() {
            return true;
        }

        /** The lowest priority leaves the default of the application's own channels unchanged. */
        @Override
        protected int priority() {
            return 0;
        }
    }

    /** Replaces gRPC's resolver, which refuses underscores in host names, and is often lost in a shaded JAR. */
    private static final class Resolver extends NameResolver {
        private final String address;
        private final Args args;
        private Listener2 listener;
        private boolean resolving;

        Resolver(String address, Args args) {
            this.address = address;
            this.args = args;
        }

        @Override
        public String getServiceAuthority() {
            return address;
        }

        @Override
        public void start(Listener2 results) {
            listener = results;
            refresh();
        }

        @Override
        public void refresh() {
            if (!resolving) {
                resolving = true;
                args.getOffloadExecutor().execute(this::resolve);
            }
        }

        @Override
        public void shutdown() {}

        // The replacement for setAddresses needs gRPC 1.68, and frameworks impose older versions.
        @SuppressWarnings("deprecation")
        private void resolve() {
            try {
                listener.onResult(
                        ResolutionResult.newBuilder().setAddresses(lookUp()).build());
            } catch (IOException e) {
                listener.onError(Status.UNAVAILABLE
                        .withDescription("cannot resolve " + address)
                        .withCause(e));
            } finally {
                args.getSynchronizationContext().execute(() -> resolving = false);
            }
        }

        private List<EquivalentAddressGroup> lookUp() throws IOException {
            int colon = address.lastIndexOf(':');
            String host = address.substring(0, colon).replaceAll("^\\[|]$", "");
            int port = Integer.parseInt(address.substring(colon + 1));
            SocketAddress proxied = args.getProxyDetector().proxyFor(InetSocketAddress.createUnresolved(host, port));
            if (proxied != null) {
                return List.of(new EquivalentAddressGroup(proxied));
            }
            return Stream.of(InetAddress.getAllByName(host))
                    .map(ip -> new EquivalentAddressGroup(new InetSocketAddress(ip, port)))
                    .toList();
        }
    }
}
