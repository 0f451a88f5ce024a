import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.config.ConfigService;
import com.alibaba.nacos.api.config.listener.AbstractListener;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.security.MessageDigest;
import java.util.HexFormat;
import java.util.Properties;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;

/** Beta and tag releases reach the right nacos-client listeners. The argument is the gateway's address. */
class Gray {
    /** The address that the clients state. It differs from their socket's, as behind a load balancer. */
    static final String IP = "127.0.0.42";
    static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    static String server;

    static class Application extends AbstractListener {
        final ConfigService configs;
        volatile String received;

        Application(String labels) throws Exception {
            Properties properties = new Properties();
            properties.setProperty("serverAddr", server);
            properties.setProperty("configRequestTimeout", "60000");
            properties.setProperty("nacos.app.conn.labels", labels);
            configs = NacosFactory.createConfigService(properties);
            configs.addListener("java-gray", "clients", this);
        }

        @Override
        public void receiveConfigInfo(String content) {
            received = content;
        }

        void has(String content) throws Exception {
            await("the listener receives " + content, () -> content.equals(received));
            Users.check("a read returns " + content, content.equals(configs.getConfig("java-gray", "clients", 60_000)));
        }
    }

    static void await(String what, Callable<Boolean> condition) throws Exception {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(90);
        while (!condition.call()) {
            Users.check(what, System.nanoTime() < deadline);
            Thread.sleep(20);
        }
    }

    static String call(String method, String suffix, String betaIps) throws Exception {
        URI uri = URI.create("http://" + server + "/nacos/v1/cs/configs" + suffix + "&dataId=java-gray&group=clients");
        var request = HttpRequest.newBuilder(uri).method(method, HttpRequest.BodyPublishers.noBody());
        var response = HTTP.send(request.header("betaIps", betaIps).build(), HttpResponse.BodyHandlers.ofString());
        Users.check(uri + ": " + response.body(), response.statusCode() == 200);
        return response.body();
    }

    static void run() throws Exception {
        Application plain = new Application("Vipserver-Tag=unused");
        Application tagged = new Application("Vipserver-Tag=blue");
        call("POST", "?content=live", "");
        tagged.has("live");

        call("POST", "?content=beta", "127.0.0.1");
        call("POST", "?content=blue&tag=blue", "");
        tagged.has("blue");
        plain.has("live");

        call("POST", "?content=beta", "127.0.0.43," + IP);
        plain.has("beta");
        tagged.has("beta");
        String md5 = HexFormat.of().formatHex(MessageDigest.getInstance("MD5").digest("beta".getBytes()));
        await("the listeners are reported", () -> call("GET", "/listener?", "").contains(IP + "\":\"" + md5));

        call("DELETE", "?beta=true", "");
        plain.has("live");
        tagged.has("blue");
        call("DELETE", "?tag=blue", "");
        tagged.has("live");
    }

    public static void main(String[] arguments) {
        server = arguments[0];
        System.setProperty("com.alibaba.nacos.client.local.ip", IP);
        // By default, the client refuses to read one configuration more than five times per second.
        System.setProperty("limitTime", "1000");
        try {
            run();
        } catch (Exception | AssertionError error) {
            error.printStackTrace();
            System.exit(1);
        }
        System.out.println("accepted");
        System.exit(0);
    }
}
