import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.config.ConfigService;
import com.alibaba.nacos.api.exception.NacosException;
import com.alibaba.nacos.api.naming.NamingService;
import java.util.Properties;
import java.util.concurrent.Callable;

/**
 * Tests permissions on a secured cluster with nacos-client. Arguments: the servers, ada's write token, eve's read
 * token.
 */
class Users {
    static void check(String description, boolean condition) {
        if (!condition) {
            throw new AssertionError(description);
        }
    }

    static Properties clientProperties(String servers, String user, String password) {
        Properties properties = new Properties();
        properties.setProperty("serverAddr", servers);
        // Long timeouts, because the machine may be heavily loaded.
        properties.setProperty("configRequestTimeout", "60000");
        properties.setProperty("namingRequestTimeout", "60000");
        properties.setProperty("username", user);
        properties.setProperty("password", password);
        return properties;
    }

    static void assertRefused(String description, Callable<?> call) throws Exception {
        try {
            call.call();
        } catch (NacosException error) {
            check(description + ": " + error, error.getErrCode() == NacosException.NO_RIGHT);
            return;
        }
        throw new AssertionError(description + " is not refused");
    }

    static Object register(NamingService service) throws NacosException {
        service.registerInstance("java-users", "clients", "127.0.0.1", 80);
        return null;
    }

    public static void main(String[] arguments) throws Exception {
        Properties ada = clientProperties(arguments[0], "ada", arguments[1]);
        ConfigService configs = NacosFactory.createConfigService(ada);
        check("ada publishes", configs.publishConfig("java-users", "clients", "a"));
        check("ada reads", "a".equals(configs.getConfig("java-users", "clients", 60_000)));
        register(NacosFactory.createNamingService(ada));
        Properties eve = clientProperties(arguments[0], "eve", arguments[2]);
        ConfigService reading = NacosFactory.createConfigService(eve);
        check("eve reads", "a".equals(reading.getConfig("java-users", "clients", 60_000)));
        check("eve does not publish", !reading.publishConfig("java-users", "clients", "b"));
        NamingService watching = NacosFactory.createNamingService(eve);
        assertRefused("eve registers", () -> register(watching));
        ConfigService unauthenticated =
                NacosFactory.createConfigService(clientProperties(arguments[0], "mallory", "secret"));
        assertRefused("mallory reads", () -> unauthenticated.getConfig("java-users", "clients", 60_000));
        System.out.println("accepted");
        System.exit(0);
    }
}
