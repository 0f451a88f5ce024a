package clients;

import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.List;
import java.util.concurrent.TimeUnit;
import org.apache.dubbo.config.ApplicationConfig;
import org.apache.dubbo.config.ProtocolConfig;
import org.apache.dubbo.config.ReferenceConfig;
import org.apache.dubbo.config.RegistryConfig;
import org.apache.dubbo.config.ServiceConfig;
import org.apache.dubbo.config.bootstrap.DubboBootstrap;
import org.apache.dubbo.registry.client.ServiceDiscovery;
import org.apache.dubbo.registry.client.ServiceInstance;
import org.apache.dubbo.registry.support.RegistryManager;
import org.apache.dubbo.rpc.RpcException;
import org.apache.dubbo.rpc.model.ApplicationModel;

/**
 * A Dubbo application that provides a service, calls it through Nacos discovery, and discovers the Spring application.
 * Arguments: the servers, a directory.
 */
public class Greeting {
    static final long TIMEOUT_S = 120;

    static void check(String description, boolean condition) {
        if (!condition) {
            throw new AssertionError(description);
        }
    }

    /** Waits for an instance of a service to be registered, and returns it. */
    static ServiceInstance find(String service) throws InterruptedException {
        long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_S);
        while (true) {
            for (ServiceDiscovery discovery
                    : RegistryManager.getInstance(ApplicationModel.defaultModel()).getServiceDiscoveries()) {
                List<ServiceInstance> found = discovery.getInstances(service);
                if (!found.isEmpty()) {
                    return found.get(0);
                }
            }
            check("timed out waiting for " + service, System.nanoTime() < end);
            Thread.sleep(300);
        }
    }

    /** Calls the service, and retries until Nacos has supplied its address. */
    static String greet(Greeter greeter) throws InterruptedException {
        long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_S);
        while (true) {
            try {
                return greeter.greet("you");
            } catch (RpcException error) {
                if (System.nanoTime() > end) {
                    throw error;
                }
                Thread.sleep(300);
            }
        }
    }

    /** Waits for the Spring application to exit, which it does once it has discovered this application. */
    static void awaitExit(HttpClient client, HttpRequest request) throws InterruptedException {
        long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_S);
        while (System.nanoTime() < end) {
            try {
                client.send(request, HttpResponse.BodyHandlers.discarding());
            } catch (IOException gone) {
                return;
            }
            Thread.sleep(100);
        }
    }

    /** Exports the service, and calls it through the registry. */
    public static void main(String[] arguments) throws Exception {
        // On Java 25, Dubbo 3.3.6 fails while it searches for JSON libraries that are not installed.
        System.setProperty("dubbo.json-framework.prefer", "fastjson2");
        // Otherwise Dubbo registers the address of an external network interface.
        System.setProperty("dubbo.network.interface.ignored", ".*");
        ApplicationConfig application = new ApplicationConfig("greeter");
        application.setQosEnable(false);
        ServiceConfig<Greeter> service = new ServiceConfig<>();
        service.setInterface(Greeter.class);
        service.setRef(name -> "hello " + name);
        ReferenceConfig<Greeter> reference = new ReferenceConfig<>();
        reference.setInterface(Greeter.class);
        // Call through the registry, although the provider is in the same process.
        reference.setScope("remote");
        reference.setCheck(false);
        reference.setTimeout(60_000);
        DubboBootstrap.getInstance()
            .application(application)
            .registry(new RegistryConfig("nacos://" + arguments[0]))
            .protocol(new ProtocolConfig("dubbo", -1))
            .service(service)
            .reference(reference)
            .start();
        check("the service is registered with the loopback address", find("greeter").getHost().equals("127.0.0.1"));
        check("the service returns a greeting", "hello you".equals(greet(reference.get())));
        ServiceInstance shop = find("shop");
        URI price = URI.create("http://" + shop.getHost() + ":" + shop.getPort() + "/price");
        HttpClient client = HttpClient.newHttpClient();
        HttpRequest request = HttpRequest.newBuilder(price).build();
        check("the shop returns the configured price",
                "5".equals(client.send(request, HttpResponse.BodyHandlers.ofString()).body()));
        awaitExit(client, request);
        System.out.println("accepted");
        System.exit(0);
    }
}
