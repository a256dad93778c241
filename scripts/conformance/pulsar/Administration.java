import java.io.*;
import java.util.*;
import java.util.Properties;
import java.util.concurrent.*;
import org.apache.pulsar.admin.cli.PulsarAdminTool;
import org.apache.pulsar.client.admin.*;
import org.apache.pulsar.client.api.*;
import org.apache.pulsar.common.policies.data.*;

/** Runs pulsar-admin, and checks the effect of its commands. Arguments: the service URL and the admin URL. */
public class Administration extends Features {
    /** Tool is the command line's own class. Its main method would end the JVM after one command. */
    static class Tool extends PulsarAdminTool {
        Tool(Properties properties) throws Exception { super(properties); }

        boolean execute(String line, PrintWriter out) {
            commander.setOut(out).setErr(out);
            return run(line.split(" "));
        }
    }

    static final String IDLE = TENANT + "/idle";
    static Tool tool;

    public static void main(String[] args) throws Exception {
        client = PulsarClient.builder().serviceUrl(args[0]).build();
        admin = PulsarAdmin.builder().serviceHttpUrl(args[1]).build();
        var properties = new Properties();
        properties.put("webServiceUrl", args[1]);
        tool = new Tool(properties);
        check("provisioning", t -> provisioning());
        check("idleSubscription", t -> leaveSubscriptionIdle());
        check("storedPolicies", Administration::storedPolicies);
        check("ttl", Administration::ttl);
        check("refusedProducer", Administration::refusedProducer);
        check("heldProducer", Administration::heldProducer);
        check("truncate", Administration::truncate);
        check("compaction", Administration::compaction);
        check("nonPersistent", t -> nonPersistent("non-" + t));
        check("benchmark", t -> benchmark("persistent"));
        check("benchmarkNonPersistent", t -> benchmark("non-persistent"));
        check("subscriptionExpiry", t -> awaitSubscriptionExpiry());
        System.exit(Math.min(failures, 1));
    }

    /** Runs a command, which must succeed and print each of the texts. */
    static void cli(String line, String... texts) throws Exception {
        var out = new StringWriter();
        boolean succeeded = tool.execute(line, new PrintWriter(out, true));
        if (!succeeded || !Arrays.stream(texts).allMatch(out.toString()::contains)) {
            throw new AssertionError("pulsar-admin " + line + ": " + out + "; want " + List.of(texts));
        }
    }

    static void provisioning() throws Exception {
        cli("clusters list", "standalone");
        cli("clusters get standalone", "serviceUrl");
        cli("brokers healthcheck");
        cli("tenants create " + TENANT + " --allowed-clusters standalone");
        cli("namespaces create " + NAMESPACE + " --clusters standalone");
        cli("namespaces create " + IDLE + " --bundles 4");
        cli("namespaces list " + TENANT, NAMESPACE, IDLE);
        cli("namespaces get-clusters " + NAMESPACE, "standalone");
        cli("topics create-partitioned-topic " + NAMESPACE + "/wide --partitions 2");
        cli("topics list " + NAMESPACE, "wide-partition-1");
        cli("topics partitioned-stats " + NAMESPACE + "/wide", "msgInCounter");
    }

    static void leaveSubscriptionIdle() throws Exception {
        cli("namespaces set-subscription-expiration-time " + IDLE + " --time 1");
        cli("namespaces get-subscription-expiration-time " + IDLE, "1");
        consumer(IDLE + "/t").subscriptionName("used").subscribe();
        consumer(IDLE + "/t").subscribe().close();
        equal(Set.copyOf(admin.topics().getSubscriptions(IDLE + "/t")), Set.of("s", "used"));
    }

    /** Waits for something that Pulsar checks once a minute. */
    static void slowly(Callable<Object> got, Object want) throws Exception {
        for (int i = 0; i < 360 && !want.equals(got.call()); i++) Thread.sleep(500);
        equal(got.call(), want);
    }

    static void awaitSubscriptionExpiry() throws Exception {
        slowly(() -> admin.topics().getSubscriptions(IDLE + "/t"), List.of("used"));
    }

    static void storedPolicies(String topic) throws Exception {
        cli("namespaces set-persistence " + NAMESPACE + " -e 1 -w 1 -a 1 -r 7");
        cli("namespaces get-persistence " + NAMESPACE, "7.0");
        cli("namespaces set-backlog-quota " + NAMESPACE + " --limit 1G --policy consumer_backlog_eviction");
        cli("namespaces get-backlog-quotas " + NAMESPACE, "1073741824", "consumer_backlog_eviction");
        cli("namespaces set-message-ttl " + NAMESPACE + " --messageTTL 1d");
        cli("namespaces policies " + NAMESPACE, "86400", "1073741824");
        cli("topics create " + topic);
        cli("topicPolicies get-message-ttl --applied " + topic, "86400");
        cli("namespaces remove-backlog-quota " + NAMESPACE);
        cli("namespaces remove-message-ttl " + NAMESPACE);
        equal(admin.namespaces().getNamespaceMessageTTL(NAMESPACE), null);
    }

    static void ttl(String topic) throws Exception {
        cli("topics create-subscription " + topic + " --subscription s");
        send(producer(topic).enableBatching(false), 3);
        equal(backlog(topic), 3L);
        cli("topicPolicies set-message-ttl " + topic + " --ttl 1");
        slowly(() -> backlog(topic), 0L);
    }

    /** Returns a producer that the broker has closed because of its backlog. */
    static Producer<String> exceedQuota(String topic, String policy) throws Exception {
        cli("topics create-subscription " + topic + " --subscription s");
        cli("topicPolicies set-backlog-quota " + topic + " --limit 1K --policy " + policy);
        var p = producer(topic).sendTimeout(0, TimeUnit.SECONDS).create();
        p.send("x".repeat(2000));
        eventually(p::isConnected, false);
        return p;
    }

    static void refusedProducer(String topic) throws Exception {
        exceedQuota(topic, "producer_exception").close();
        fails(PulsarClientException.ProducerBlockedQuotaExceededException.class, () -> producer(topic).create());
    }

    static void heldProducer(String topic) throws Exception {
        try (var p = exceedQuota(topic, "producer_request_hold")) {
            var held = p.sendAsync("held");
            fails(TimeoutException.class, () -> held.get(1, TimeUnit.SECONDS));
            cli("topics clear-backlog " + topic + " --subscription s");
            held.get(60, TimeUnit.SECONDS);
            equal(backlog(topic), 1L);
        }
    }

    static void truncate(String topic) throws Exception {
        cli("topics create-subscription " + topic + " --subscription s");
        send(producer(topic), 3);
        cli("topics truncate " + topic);
        equal(backlog(topic), 0L);
    }

    static void compaction(String topic) throws Exception {
        cli("topics create-subscription " + topic + " --subscription s");
        send(producer(topic), 3);
        try (var p = producer(topic).enableBatching(false).create()) {
            p.newMessage().key("k0").value("new").send();
            p.newMessage().key("k2").value(null).send();
        }
        cli("topics compact " + topic);
        cli("topics compaction-status --wait-complete " + topic);
        equal(admin.topics().compactionStatus(topic).status, LongRunningProcessStatus.Status.SUCCESS);
        var values = new ArrayList<String>();
        try (var r = client.newReader(Schema.STRING).topic(topic).readCompacted(true)
                .startMessageId(MessageId.earliest).create()) {
            while (r.hasMessageAvailable()) values.add(r.readNext(30, TimeUnit.SECONDS).getValue());
        }
        equal(values, List.of("m1", "new"));
        try (var view = client.newTableViewBuilder(Schema.STRING).topic(topic)
                .createAsync().get(30, TimeUnit.SECONDS)) {
            equal(view.entrySet(), Map.of("k0", "new", "k1", "m1").entrySet());
        }
        try (var c = consumer(topic).subscribe()) {
            for (String want : Arrays.asList("m0", "m1", "m2", "new", null)) equal(next(c).getValue(), want);
        }
        cli("topicPolicies set-compaction-threshold " + topic + " --threshold 1M");
        eventually(() -> admin.topicPolicies().getCompactionThreshold(topic), 1L << 20);
    }

    static void nonPersistent(String topic) throws Exception {
        cli("topics create-partitioned-topic " + topic + " --partitions 2");
        cli("topics list-partitioned-topics " + NAMESPACE, topic);
        try (var p = producer(topic).enableBatching(false).create()) {
            p.send("nobody listens");
            for (var type : SubscriptionType.values()) {
                try (var c = consumer(topic).subscriptionType(type).subscribe()) {
                    eventually(() -> admin.topics().getPartitionedStats(topic, true).getPartitions().values().stream()
                        .allMatch(s -> s.getSubscriptions().get("s").getConsumers().get(0).getAvailablePermits() > 0),
                        true);
                    p.newMessage().key("k").value(type.name()).send();
                    equal(next(c).getValue(), type.name());
                }
            }
            cli("topics stats " + topic + "-partition-0", "publishers");
            cli("topics list " + NAMESPACE, topic + "-partition-1");
        }
        cli("topics delete-partitioned-topic " + topic);
    }

    /** Makes the calls of the OpenMessaging Benchmark's Pulsar driver, in its order. */
    static void benchmark(String domain) throws Exception {
        String tenant = TENANT + "-benchmark", namespace = tenant + "/ns-" + domain;
        if (!admin.tenants().getTenants().contains(tenant)) {
            admin.tenants().createTenant(tenant,
                TenantInfo.builder().adminRoles(Set.of()).allowedClusters(Set.of("standalone")).build());
        }
        admin.namespaces().createNamespace(namespace);
        admin.namespaces().setPersistence(namespace, new PersistencePolicies(1, 1, 1, 1.0));
        admin.namespaces().setBacklogQuota(namespace, BacklogQuota.builder().limitSize(-1).limitTime(-1)
            .retentionPolicy(BacklogQuota.RetentionPolicy.producer_exception).build());
        admin.namespaces().setDeduplicationStatus(namespace, true);
        String topic = domain + "://" + namespace + "/test";
        admin.topics().createPartitionedTopicAsync(topic, 2).get();
        var received = new Semaphore(0);
        for (String partition : client.getPartitionsForTopic(topic).get()) {
            client.newConsumer(Schema.BYTEBUFFER).subscriptionType(SubscriptionType.Failover).topic(partition)
                .subscriptionName("s").poolMessages(true).messageListener((c, m) -> {
                    received.release();
                    c.acknowledgeAsync(m);
                    m.release();
                }).subscribe();
        }
        try (var p = client.newProducer().topic(topic).sendTimeout(0, TimeUnit.SECONDS).create()) {
            eventually(() -> p.send(new byte[100]) != null && received.availablePermits() >= 10, true);
        }
    }
}
