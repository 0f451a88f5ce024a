package clients;

import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.discovery.DiscoveryClient;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/**
 * A Spring Cloud Alibaba application that uses Nacos for configuration, registration and discovery. Arguments: the
 * servers, a directory.
 */
@SpringBootConfiguration(proxyBeanMethods = false)
@EnableAutoConfiguration
@RestController
public class Shop {
    static final long TIMEOUT_S = 120;
    static final CountDownLatch PRICE_REQUESTED = new CountDownLatch(1);

    @Value("${price}")
    String price;

    @GetMapping("/price")
    String price() {
        PRICE_REQUESTED.countDown();
        return price;
    }

    static void check(String description, boolean condition) {
        if (!condition) {
            throw new AssertionError(description);
        }
    }

    /** Starts the application, and runs the checks. */
    public static void main(String[] arguments) throws Exception {
        // The web server would otherwise keep a failed run alive.
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        ConfigurableApplicationContext context = SpringApplication.run(Shop.class,
            "--spring.application.name=shop", "--server.address=127.0.0.1", "--server.port=0",
            "--spring.cloud.nacos.server-addr=" + arguments[0], "--spring.cloud.nacos.discovery.ip=127.0.0.1",
            "--spring.config.import=nacos:shop.properties");
        DiscoveryClient discovery = context.getBean(DiscoveryClient.class);
        long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_S);
        List<ServiceInstance> found = List.of();
        while (found.isEmpty()) {
            check("timed out waiting for the Dubbo application", System.nanoTime() < end);
            Thread.sleep(300);
            found = discovery.getInstances("greeter");
        }
        System.out.println("found " + found.get(0).getUri());
        check("no client requested the price", PRICE_REQUESTED.await(TIMEOUT_S, TimeUnit.SECONDS));
        // Close gracefully, so that the response is sent before the process exits.
        context.close();
        System.out.println("accepted");
        System.exit(0);
    }
}
