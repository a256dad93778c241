import java.util.*;
import java.util.concurrent.*;
import org.apache.pulsar.client.admin.*;
import org.apache.pulsar.client.api.*;
import org.apache.pulsar.common.policies.data.*;
import org.apache.pulsar.common.schema.*;

/** Checks behaviour that Flotilla and Pulsar share. Arguments: the service URL and the admin URL. */
public class Features {
    interface Step { void run() throws Exception; }
    interface Case { void run(String topic) throws Exception; }
    public static class Order { public int id; public String item; }
    public static class Other { public boolean paid; }

    static final String TENANT = "t" + System.currentTimeMillis(), NAMESPACE = TENANT + "/shop";
    static PulsarClient client;
    static PulsarAdmin admin;
    static int failures;

    public static void main(String[] args) throws Exception {
        client = PulsarClient.builder().serviceUrl(args[0]).build();
        admin = PulsarAdmin.builder().serviceHttpUrl(args[1]).build();
        check("namespaces", t -> namespaces());
        check("partitions", Features::partitions);
        check("cursors", Features::cursors);
        check("names", Features::names);
        check("batches", Features::batches);
        check("deduplication", Features::deduplication);
        check("schemas", Features::schemas);
        check("keyValue", Features::keyValue);
        check("deadLetters", Features::deadLetters);
        check("delay", Features::delay);
        check("readers", Features::readers);
        check("pattern", Features::pattern);
        check("watcher", Features::watcher);
        check("recreated", Features::recreated);
        check("tableView", Features::tableView);
        check("exclusive", Features::exclusive);
        client = PulsarClient.builder().serviceUrl(args[1]).build();
        check("httpLookup", Features::schemas);
        System.exit(Math.min(failures, 1));
    }

    static void check(String name, Case c) {
        try {
            c.run("persistent://" + NAMESPACE + "/" + name);
            System.out.println("ok " + name);
        } catch (Exception | AssertionError e) {
            failures++;
            System.out.println("FAILED " + name + ": " + e);
            Arrays.stream(e.getStackTrace()).filter(f -> f.getClassName().equals("Features")).limit(3)
                .forEach(f -> System.out.println("  at " + f));
        }
    }

    static void equal(Object got, Object want) {
        if (!Objects.equals(got, want)) throw new AssertionError("got " + got + ", want " + want);
    }

    static void fails(Class<?> want, Step step) throws Exception {
        try {
            step.run();
        } catch (Exception e) {
            if (want.isInstance(e)) return;
            throw e;
        }
        throw new AssertionError("no " + want);
    }

    static void eventually(Callable<Object> got, Object want) throws Exception {
        for (int i = 0; i < 300 && !want.equals(got.call()); i++) Thread.sleep(100);
        equal(got.call(), want);
    }

    static ProducerBuilder<String> producer(String topic) { return client.newProducer(Schema.STRING).topic(topic); }

    static <T> ConsumerBuilder<T> consumer(Schema<T> schema) {
        return client.newConsumer(schema).subscriptionName("s")
            .subscriptionInitialPosition(SubscriptionInitialPosition.Earliest);
    }

    static ConsumerBuilder<String> consumer(String topic) { return consumer(Schema.STRING).topic(topic); }

    static <T> Message<T> next(Consumer<T> c) throws Exception {
        return Objects.requireNonNull(c.receive(30, TimeUnit.SECONDS), "no message");
    }

    static List<MessageId> send(ProducerBuilder<String> builder, int count) throws Exception {
        try (var p = builder.batchingMaxPublishDelay(1, TimeUnit.HOURS).create()) {
            var sent = new ArrayList<CompletableFuture<MessageId>>();
            for (int i = 0; i < count; i++) {
                sent.add(p.newMessage().key("k" + i).property("Case", "p" + i).value("m" + i).sendAsync());
            }
            p.flush();
            return sent.stream().map(CompletableFuture::join).toList();
        }
    }

    static long backlog(String topic) throws Exception {
        return admin.topics().getStats(topic, true).getSubscriptions().get("s").getMsgBacklog();
    }

    static void namespaces() throws Exception {
        admin.tenants().createTenant(TENANT,
            TenantInfo.builder().allowedClusters(Set.copyOf(admin.clusters().getClusters())).build());
        admin.namespaces().createNamespace(NAMESPACE, new Policies());
        fails(PulsarAdminException.ConflictException.class, () -> admin.namespaces().createNamespace(NAMESPACE));
        equal(admin.namespaces().getNamespaces(TENANT), List.of(NAMESPACE));
        admin.namespaces().setRetention(NAMESPACE, new RetentionPolicies(60, -1));
        equal(admin.namespaces().getPolicies(NAMESPACE).retention_policies, new RetentionPolicies(60, -1));
        fails(PulsarClientException.TopicDoesNotExistException.class, () -> producer(TENANT + "/none/t").create());
    }

    static void partitions(String topic) throws Exception {
        admin.topics().createPartitionedTopic(topic, 1, Map.of("a", "b"));
        admin.topics().createSubscription(topic, "s", MessageId.latest);
        admin.topics().updatePartitionedTopic(topic, 3);
        equal(admin.topics().getPartitionedTopicList(NAMESPACE), List.of(topic));
        equal(admin.topics().getList(NAMESPACE).contains(topic + "-partition-2"), true);
        send(producer(topic).enableBatching(false), 9);
        equal(admin.topics().getPartitionedStats(topic, true).getSubscriptions().get("s").getMsgBacklog(), 9L);
        admin.topics().deletePartitionedTopic(topic);
        fails(PulsarAdminException.NotFoundException.class, () -> admin.topics().getPartitionedTopicMetadata(topic));
    }

    static void cursors(String topic) throws Exception {
        var topics = admin.topics();
        topics.createNonPartitionedTopic(topic);
        topics.createSubscription(topic, "s", MessageId.earliest);
        var ids = send(producer(topic).enableBatching(false), 5);
        equal(topics.getLastMessageId(topic), ids.get(4));
        topics.skipMessages(topic, "s", 2);
        equal(backlog(topic), 3L);
        var m = topics.peekMessages(topic, "s", 2).get(1);
        equal(List.of(new String(m.getData()), m.getKey(), m.getProperty("Case")), List.of("m3", "k3", "p3"));
        topics.skipAllMessages(topic, "s");
        equal(backlog(topic), 0L);
        topics.resetCursor(topic, "s", ids.get(1), true);
        equal(topics.getInternalStats(topic).cursors.keySet(), Set.of("s"));
        try (var c = consumer(topic).subscribe()) {
            equal(next(c).getValue(), "m2");
            fails(PulsarAdminException.PreconditionFailedException.class, () -> topics.deleteSubscription(topic, "s"));
        }
        try (var p = producer(topic).producerName("p").create()) {
            equal(topics.getStats(topic).getPublishers().get(0).getProducerName(), "p");
            fails(PulsarAdminException.PreconditionFailedException.class, () -> topics.delete(topic));
            topics.unload(topic);
            p.send("after");
        }
        topics.delete(topic);
    }

    /** The admin client and the consumer must mean the same subscription by a name. */
    static void names(String prefix) throws Exception {
        var topic = prefix + ":a+b %41é";
        var names = Set.of("app:billing", "a+b c", "tenant/ns/function", "100%", "größe");
        admin.topics().createNonPartitionedTopic(topic);
        for (var name : names) admin.topics().createSubscription(topic, name, MessageId.latest, true);
        equal(Set.copyOf(admin.topics().getSubscriptions(topic)), names);
        send(producer(topic).enableBatching(false), 2);
        for (var name : names) {
            admin.topics().skipMessages(topic, name, 1);
            try (var c = client.newConsumer(Schema.STRING).topic(topic).subscriptionName(name).subscribe()) {
                equal(next(c).getValue(), "m1");
            }
            admin.topics().deleteSubscription(topic, name);
        }
    }

    static void batches(String prefix) throws Exception {
        for (var compression : CompressionType.values()) {
            var topic = prefix + compression;
            var builder = consumer(topic).subscriptionType(SubscriptionType.Shared)
                .enableBatchIndexAcknowledgment(true);
            try (var c = builder.subscribe()) {
                var ids = send(producer(topic).compressionType(compression), 500);
                for (var id : ids) {
                    var m = next(c);
                    equal(m.getMessageId(), id);
                    if (!m.getValue().equals("m7")) c.acknowledge(m);
                }
            }
            try (var c = builder.subscribe()) {
                equal(next(c).getProperty("Case"), "p7");
            }
            equal(new String(admin.topics().peekMessages(topic, "s", 8).get(7).getData()), "m7");
        }
    }

    static void deduplication(String topic) throws Exception {
        admin.namespaces().setDeduplicationStatus(NAMESPACE, true);
        try (var c = consumer(topic).subscribe()) {
            for (long last : new long[] {-1, 0, 1}) {
                try (var p = producer(topic).producerName("p").sendTimeout(0, TimeUnit.SECONDS).create()) {
                    equal(p.getLastSequenceId(), last);
                    for (long i = 0; i <= last + 1; i++) p.newMessage().sequenceId(i).value("m" + i).send();
                }
                equal(next(c).getValue(), "m" + (last + 1));
            }
        } finally {
            admin.namespaces().removeDeduplicationStatus(NAMESPACE);
        }
    }

    static void schemas(String topic) throws Exception {
        var schema = Schema.AVRO(Order.class);
        var order = new Order();
        order.id = 7;
        try (var c = consumer(Schema.AUTO_CONSUME()).topic(topic).subscribe();
             var p = client.newProducer(schema).topic(topic).create()) {
            p.send(order);
            equal(next(c).getValue().getField("id"), 7);
        }
        for (var other : List.of(Schema.AVRO(Other.class), Schema.JSON(Order.class), Schema.STRING)) {
            var want = PulsarClientException.IncompatibleSchemaException.class;
            fails(want, () -> client.newProducer(other).topic(topic).create());
            fails(want, () -> consumer(other).topic(topic).subscribe());
        }
        var info = schema.getSchemaInfo();
        equal(admin.schemas().getVersionBySchema(topic, info), 0L);
        equal(admin.schemas().testCompatibility(topic, info).isCompatibility(), true);
        equal(admin.schemas().getAllSchemas(topic).get(0).getProperties(), info.getProperties());
        equal(admin.schemas().getSchemaInfo(topic).getSchemaDefinition(), info.getSchemaDefinition());
    }

    static void keyValue(String topic) throws Exception {
        var schema = Schema.KeyValue(Schema.INT32, Schema.JSON(Order.class), KeyValueEncodingType.SEPARATED);
        admin.schemas().createSchema(topic, schema.getSchemaInfo());
        try (var c = consumer(schema).topic(topic).subscribe();
             var p = client.newProducer(schema).topic(topic).create()) {
            p.send(new KeyValue<>(-2, new Order()));
            equal(next(c).getValue().getKey(), -2);
        }
        equal(admin.schemas().getSchemaInfo(topic).getType(), SchemaType.KEY_VALUE);
    }

    static void deadLetters(String topic) throws Exception {
        var policy = DeadLetterPolicy.builder().maxRedeliverCount(1).initialSubscriptionName("kept").build();
        try (var dead = consumer(topic + "-s-DLQ").subscribe();
             var c = consumer(topic).subscriptionType(SubscriptionType.Shared).deadLetterPolicy(policy)
                 .negativeAckRedeliveryDelay(100, TimeUnit.MILLISECONDS).subscribe()) {
            send(producer(topic), 1);
            for (int i = 0; i < 2; i++) {
                var m = next(c);
                equal(m.getRedeliveryCount(), i);
                c.negativeAcknowledge(m);
            }
            equal(next(dead).getValue(), "m0");
            equal(Set.copyOf(admin.topics().getSubscriptions(dead.getTopic())), Set.of("s", "kept"));
            eventually(() -> backlog(topic), 0L);
        }
    }

    static void delay(String topic) throws Exception {
        try (var c = consumer(topic).subscriptionType(SubscriptionType.Shared).subscribe();
             var p = producer(topic).create()) {
            p.newMessage().value("later").deliverAfter(4, TimeUnit.SECONDS).sendAsync();
            p.send("now");
            equal(List.of(next(c).getValue(), next(c).getValue()), List.of("now", "later"));
        }
    }

    static List<String> rest(Reader<String> r) throws Exception {
        var values = new ArrayList<String>();
        while (r.hasMessageAvailable()) values.add(r.readNext(30, TimeUnit.SECONDS).getValue());
        return values;
    }

    static void readers(String topic) throws Exception {
        var builder = client.newReader(Schema.STRING).topic(topic);
        try (var r = builder.startMessageId(MessageId.earliest).create()) {
            equal(rest(r), List.of());
        }
        var ids = send(producer(topic).batchingMaxMessages(3), 6);
        try (var r = builder.startMessageId(ids.get(3)).create()) {
            equal(rest(r), List.of("m4", "m5"));
            r.seek(ids.get(1));
            equal(rest(r), List.of("m2", "m3", "m4", "m5"));
        }
        try (var r = builder.startMessageId(MessageId.latest).create()) {
            equal(rest(r), List.of());
            r.seek(1L);
            equal(rest(r).size(), 6);
        }
        try (var r = builder.startMessageIdInclusive().create()) {
            equal(rest(r), List.of("m5"));
        }
    }

    static void pattern(String prefix) throws Exception {
        admin.topics().createPartitionedTopic(prefix + "-a", 2);
        try (var c = consumer(Schema.STRING).topicsPattern(prefix + "-.*")
                .patternAutoDiscoveryPeriod(1, TimeUnit.SECONDS).subscribe()) {
            for (var topic : List.of(prefix + "-a", prefix + "-b:c")) {
                send(producer(topic), 1);
                equal(next(c).getTopicName().startsWith(topic), true);
            }
        }
    }

    static void watcher(String prefix) throws Exception {
        try (var c = consumer(Schema.STRING).topicsPattern(NAMESPACE + "/watcher-.*")
                .patternAutoDiscoveryPeriod(1, TimeUnit.HOURS).subscribe()) {
            admin.topics().createPartitionedTopic(prefix + "-a", 2);
            for (var topic : List.of(prefix + "-a", prefix + "-b")) {
                send(producer(topic), 1);
                equal(next(c).getTopicName().startsWith(topic), true);
            }
        }
    }

    static void recreated(String topic) throws Exception {
        MessageId old;
        try (var p = producer(topic).create()) {
            old = p.send("old");
        }
        admin.topics().delete(topic, true);
        send(producer(topic), 2);
        try (var r = client.newReader(Schema.STRING).topic(topic).startMessageId(old).create()) {
            equal(r.readNext(30, TimeUnit.SECONDS).getValue(), "m0");
        }
    }

    static void tableView(String topic) throws Exception {
        send(producer(topic), 2);
        try (var view = client.newTableViewBuilder(Schema.STRING).topic(topic).create();
             var p = producer(topic).create()) {
            equal(view.get("k1"), "m1");
            p.newMessage().key("k0").value(null).send();
            eventually(view::size, 1);
        }
    }

    static void exclusive(String topic) throws Exception {
        var alone = producer(topic).accessMode(ProducerAccessMode.Exclusive);
        try (var c = consumer(topic).subscribe(); var p = alone.create()) {
            fails(PulsarClientException.ConsumerBusyException.class, () -> consumer(topic).subscribe());
            fails(PulsarClientException.ProducerFencedException.class, alone::create);
        }
    }
}
