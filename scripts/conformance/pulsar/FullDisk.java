import java.nio.file.*;
import java.util.*;
import java.util.concurrent.*;
import org.apache.pulsar.client.admin.PulsarAdmin;
import org.apache.pulsar.client.api.*;

/**
 * Checks that the first send to a full disk fails in time, and that producers go on when there is space again.
 * Arguments: the service URL, the admin URL, a file on the broker's disk, the size at which that file fills the disk,
 * and the broker's log.
 */
public class FullDisk extends Features {
    static final int SEND_TIMEOUT = 5, PATIENCE = 2 * SEND_TIMEOUT; // seconds

    static ProducerBuilder<String> timed(String topic) {
        return producer(topic).sendTimeout(SEND_TIMEOUT, TimeUnit.SECONDS);
    }

    public static void main(String[] args) throws Exception {
        client = PulsarClient.builder().serviceUrl(args[0]).maxBackoffInterval(1, TimeUnit.SECONDS).build();
        admin = PulsarAdmin.builder().serviceHttpUrl(args[1]).build();
        check("fullDisk", t -> run(Path.of(args[2]), Integer.parseInt(args[3]), Path.of(args[4])));
        System.exit(Math.min(failures, 1));
    }

    static void run(Path filler, int size, Path log) throws Exception {
        admin.topics().createNonPartitionedTopic("deduplicated");
        admin.topicPolicies().setDeduplicationStatus("deduplicated", true);
        var producers = List.of(timed("batched").create(), timed("single").enableBatching(false).create(),
            timed("chunked").enableBatching(false).enableChunking(true).chunkMaxMessageSize(3).create(),
            timed("deduplicated").create());
        var closing = timed("batched").create();
        var patient = producer("patient").sendTimeout(0, TimeUnit.SECONDS).create();
        for (var p : producers) p.send("before");
        var probe = producer("probe").sendTimeout(2, TimeUnit.SECONDS).create();
        probe.send("before");

        Files.write(filler, new byte[size]);
        eventually(() -> Files.readString(log).contains("this broker refuses new records"), true);
        // A partition remembers the free space for a moment. That of the probe has looked last.
        eventually(() -> probe.sendAsync("probe").handle((id, e) -> e != null).get(PATIENCE, TimeUnit.SECONDS), true);
        var waiting = patient.sendAsync("waited");
        var refused = new ArrayList<>(producers);
        refused.add(closing);
        refused.add(timed("single").create());
        timeOut(refused);
        closing.closeAsync().get(PATIENCE, TimeUnit.SECONDS);
        equal(waiting.isDone(), false);

        Files.delete(filler);
        waiting.get(30, TimeUnit.SECONDS);
        equal(stored(patient), List.of("waited"));
        for (var p : producers) {
            eventually(p::isConnected, true);
            p.send("after");
            equal(stored(p), List.of("before", "after"));
        }
    }

    static void timeOut(List<Producer<String>> producers) throws Exception {
        long began = System.nanoTime();
        var sends = producers.stream().map(p -> p.sendAsync("refused").handle((id, e) -> e)).toList();
        CompletableFuture.allOf(sends.toArray(CompletableFuture[]::new)).get(PATIENCE, TimeUnit.SECONDS);
        System.out.println("the sends ended after " + (System.nanoTime() - began) / 1_000_000 + " ms");
        for (var send : sends) {
            var error = Objects.requireNonNull(send.get(), "a send has succeeded");
            equal(PulsarClientException.unwrap(new ExecutionException(error)).getClass(),
                PulsarClientException.TimeoutException.class);
        }
    }

    static List<String> stored(Producer<String> p) throws Exception {
        try (var r = client.newReader(Schema.STRING).topic(p.getTopic()).startMessageId(MessageId.earliest).create()) {
            return rest(r);
        }
    }
}
