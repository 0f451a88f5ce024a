import io.quorate.client.QuorateClient;
import io.quorate.client.WatchItem;

class Quickstart {
    public static void main(String[] args) {
        var servers = System.getenv().getOrDefault("QUORATE_SERVER", "127.0.0.1:7300");
        try (var client = QuorateClient.builder(servers).build()) {
            var counter = client.group("demo/counter");
            var watch = counter.watch().join();
            System.out.println(counter.submit("add 1").join().text());
            if (watch.next().join() instanceof WatchItem.Event event) {
                System.out.println(event.text());
            }
            System.out.println(counter.query("get").join().text());
        }
    }
}
