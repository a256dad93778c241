import java.util.*;
import java.util.concurrent.*;
import org.apache.pulsar.client.admin.PulsarAdmin;
import org.apache.pulsar.client.api.*;

/**
 * Sends numbered orders until its input ends. The log must then have each once and in order, and each subscription must
 * have delivered all. Arguments: the service URL and the admin URL.
 */
public class Ledger {
    static final int KEYS = 16;
    static final Schema<Features.Order> SCHEMA = Schema.AVRO(Features.Order.class);
    static final Queue<String> problems = new ConcurrentLinkedQueue<>();
    static PulsarClient client;
    static PulsarAdmin admin;

    final String topic, item;
    final int batch;
    final Producer<Features.Order> producer;
    final List<CompletableFuture<MessageId>> sent = new ArrayList<>();
    final List<Subscription> subscriptions = new ArrayList<>();

    class Subscription {
        final SubscriptionType type;
        final BitSet seen = new BitSet();
        int repeats;

        Subscription(SubscriptionType type) throws Exception {
            this.type = type;
            for (int i = 0; i < (type == SubscriptionType.Exclusive ? 1 : 2); i++) {
                client.newConsumer(SCHEMA).topic(topic).subscriptionName(type.name()).subscriptionType(type)
                    .messageListener(this::receive).subscribe();
            }
        }

        synchronized void receive(Consumer<Features.Order> c, Message<Features.Order> m) {
            var order = m.getValue();
            if (!order.item.equals(item)) problems.add(this + ": " + order.id + " is corrupt");
            int previous = order.id - 1 - (order.id % batch == 0 ? (KEYS - 1) * batch : 0); // with the same key
            if (type != SubscriptionType.Shared && previous >= 0 && !seen.get(previous)) {
                problems.add(this + ": " + order.id + " is out of order");
            }
            if (seen.get(order.id)) repeats++;
            seen.set(order.id);
            c.acknowledgeAsync(m);
        }

        synchronized int count() { return seen.cardinality(); }

        @Override public String toString() { return topic + " " + type; }
    }

    Ledger(String topic, boolean chunks) throws Exception {
        this.topic = topic;
        batch = chunks ? 1 : 5;
        item = "0123456789".repeat(chunks ? 3000 : 1);
        admin.topics().createPartitionedTopic(topic, 3);
        producer = client.newProducer(SCHEMA).topic(topic).producerName("ledger").sendTimeout(0, TimeUnit.SECONDS)
            .blockIfQueueFull(true).enableBatching(!chunks).enableChunking(chunks).chunkMaxMessageSize(8192).create();
        for (var type : SubscriptionType.values()) subscriptions.add(new Subscription(type));
    }

    /** Sends orders of one key as a batch, which Key_Shared needs. */
    void send() {
        for (int i = 0; i < batch; i++) {
            var order = new Features.Order();
            order.id = sent.size();
            order.item = item;
            sent.add(producer.newMessage().key("k" + order.id / batch % KEYS).value(order).sendAsync());
        }
        producer.flushAsync();
    }

    void verify() throws Exception {
        for (var receipt : sent) receipt.get(90, TimeUnit.SECONDS);
        var stored = new BitSet();
        for (var partition : client.getPartitionsForTopic(topic, false).get()) {
            try (var r = client.newReader(SCHEMA).topic(partition).startMessageId(MessageId.earliest).create()) {
                for (int last = -1; r.hasMessageAvailable(); stored.set(last)) {
                    int id = r.readNext(30, TimeUnit.SECONDS).getValue().id;
                    if (id <= last) problems.add(partition + " has " + id + " after " + last);
                    last = id;
                }
            }
        }
        Features.equal(stored.cardinality(), sent.size());
        for (var s : subscriptions) {
            Features.eventually(() -> s + " has " + s.count(), s + " has " + sent.size());
            Features.eventually(() -> s + " has the backlog " + admin.topics().getPartitionedStats(topic, false)
                .getSubscriptions().get(s.type.name()).getMsgBacklog(), s + " has the backlog 0");
            System.out.println(s + ": " + sent.size() + " delivered, " + s.repeats + " repeated");
        }
    }

    public static void main(String[] args) {
        Features.check("ledger", unused -> run(args[0], args[1]));
        problems.stream().limit(20).forEach(System.out::println);
        System.exit(problems.isEmpty() ? Features.failures : 1);
    }

    static void run(String serviceUrl, String adminUrl) throws Exception {
        client = PulsarClient.builder().serviceUrl(serviceUrl).maxBackoffInterval(1, TimeUnit.SECONDS).build();
        admin = PulsarAdmin.builder().serviceHttpUrl(adminUrl).build();
        var namespace = "public/" + Features.TENANT;
        admin.namespaces().createNamespace(namespace);
        admin.namespaces().setDeduplicationStatus(namespace, true);
        Ledger batches = new Ledger(namespace + "/batches", false), chunks = new Ledger(namespace + "/chunks", true);
        var input = new FutureTask<>(System.in::readAllBytes);
        new Thread(input).start();
        System.out.println("ready");
        for (int i = 0; i < 100 || !input.isDone(); i++) {
            batches.send();
            if (i % 4 == 0) chunks.send();
            Thread.sleep(10);
        }
        batches.verify();
        chunks.verify();
    }
}
