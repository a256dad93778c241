import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.BooleanSupplier;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.MetricName;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.metrics.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.Time;

/** Owns the clients of one scenario. An expression can call the public methods as functions. */
public class Clients implements AutoCloseable {
    static final Duration PATIENCE = Duration.ofSeconds(60), POLL = Duration.ofMillis(100);

    final Deque<AutoCloseable> opened = new ArrayDeque<>();
    final BlockingQueue<Object> callbacks = new LinkedBlockingQueue<>();
    private final String brokers;

    Clients(String brokers) {
        this.brokers = brokers;
    }

    public Map<String, Object> config(Map<String, ?> settings) {
        var all = new HashMap<String, Object>(Map.of("bootstrap.servers", brokers, "metric.reporters", ""));
        all.putAll(settings);
        return all;
    }

    public Properties properties() {
        var all = new Properties();
        all.putAll(config(Map.of()));
        return all;
    }

    public Admin admin() {
        Admin admin = Admin.create(config(Map.of("client.id", "admin")));
        opened.push(() -> admin.close(Duration.ZERO));
        return admin;
    }

    public Producer<String, String> producer(Map<String, ?> settings) {
        var producer = new KafkaProducer<>(config(settings), new StringSerializer(), new StringSerializer());
        opened.push(() -> producer.close(Duration.ZERO));
        return producer;
    }

    public Consumer<String, String> consumer(Map<String, ?> settings) {
        var all = config(Map.of("auto.offset.reset", "earliest", "enable.auto.commit", false, "client.id", "consumer"));
        all.putAll(settings);
        var consumer = new KafkaConsumer<>(all, new StringDeserializer(), new StringDeserializer());
        opened.push(consumer);
        return consumer;
    }

    public ShareConsumer<String, String> shareConsumer(Map<String, ?> settings) {
        var all = config(settings);
        all.put("client.id", "consumer");
        var consumer = new KafkaShareConsumer<>(all, new StringDeserializer(), new StringDeserializer());
        opened.push(consumer);
        return consumer;
    }

    public TopicPartition tp(String topic, int partition) {
        return new TopicPartition(topic, partition);
    }

    public KafkaMetric metric() {
        var name = new MetricName("orders", "application", "", Map.of());
        return new KafkaMetric(this, name, (Measurable) (config, now) -> 1, new MetricConfig(), Time.SYSTEM);
    }

    /** Polls until there are at least count records. */
    public List<ConsumerRecord<?, ?>> take(Object consumer, int count) throws TimeoutException {
        List<ConsumerRecord<?, ?>> records = new ArrayList<>();
        repeat(() -> poll(consumer).forEach(records::add), () -> records.size() >= count);
        return records;
    }

    /** Polls until a callback has been called, and returns the calls. */
    public List<Object> called(Object consumer) throws TimeoutException {
        repeat(() -> poll(consumer), () -> !callbacks.isEmpty());
        return called();
    }

    /** Returns the calls of callbacks since the last time. */
    public List<Object> called() {
        List<Object> calls = new ArrayList<>();
        callbacks.drainTo(calls);
        // If its first assignment arrives before its metadata, the client reports that it has no partitions yet.
        Object unresolved = Map.of("onPartitionsAssigned", List.of(List.of()));
        if (calls.size() > 1 && unresolved.equals(calls.get(0))) calls.remove(0);
        return calls;
    }

    private static ConsumerRecords<?, ?> poll(Object consumer) {
        return consumer instanceof Consumer<?, ?> c ? c.poll(POLL) : ((ShareConsumer<?, ?>) consumer).poll(POLL);
    }

    private static void repeat(Runnable action, BooleanSupplier done) throws TimeoutException {
        long began = System.nanoTime();
        while (!done.getAsBoolean()) {
            if (System.nanoTime() - began > PATIENCE.toNanos()) throw new TimeoutException();
            action.run();
        }
    }

    @Override
    public void close() throws Exception {
        for (AutoCloseable client : opened) client.close();
    }
}
