import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import org.apache.pulsar.client.admin.PulsarAdmin;
import org.apache.pulsar.client.api.*;
import org.apache.pulsar.client.api.transaction.Transaction;

/**
 * Consumes, transforms and produces in transactions until its input ends, and aborts some of them. Both outputs must
 * then have each number of the input exactly once. Arguments: the service URL and the admin URL.
 */
public class Transform extends Features {
    static final String PREFIX = "public/" + TENANT + "/", INPUT = PREFIX + "numbers";
    static final List<String> OUTPUTS = List.of(PREFIX + "left", PREFIX + "right");
    static final AtomicInteger commits = new AtomicInteger(), aborts = new AtomicInteger(),
        failed = new AtomicInteger();

    public static void main(String[] args) {
        check("transform", unused -> run(args[0], args[1]));
        System.exit(Math.min(failures, 1));
    }

    static Producer<Integer> numbers(String topic) throws Exception {
        return client.newProducer(Schema.INT32).topic(topic).producerName("transform").sendTimeout(0, TimeUnit.SECONDS)
            .blockIfQueueFull(true).create();
    }

    static void run(String serviceUrl, String adminUrl) throws Exception {
        client = PulsarClient.builder().serviceUrl(serviceUrl).enableTransaction(true)
            .maxBackoffInterval(1, TimeUnit.SECONDS).build();
        admin = PulsarAdmin.builder().serviceHttpUrl(adminUrl).build();
        admin.namespaces().createNamespace("public/" + TENANT);
        admin.namespaces().setDeduplicationStatus("public/" + TENANT, true);
        admin.topics().createPartitionedTopic(INPUT, 3);
        var outputs = new ArrayList<Producer<Integer>>();
        for (var topic : OUTPUTS) {
            admin.topics().createPartitionedTopic(topic, 3);
            outputs.add(numbers(topic));
        }
        for (int i = 0; i < 3; i++) {
            var c = consumer(Schema.INT32).topic(INPUT).subscriptionType(SubscriptionType.Shared).receiverQueueSize(20)
                .enableBatchIndexAcknowledgment(true).subscribe();
            new Thread(() -> work(c, outputs)).start();
        }
        var feed = numbers(INPUT);
        var input = new FutureTask<>(System.in::readAllBytes);
        new Thread(input).start();
        System.out.println("ready");
        var sent = new ArrayList<CompletableFuture<MessageId>>();
        while (sent.size() < 300 || !input.isDone()) {
            for (int i = 0; i < 3; i++) sent.add(feed.sendAsync(sent.size()));
            Thread.sleep(50);
        }
        for (var receipt : sent) receipt.get(90, TimeUnit.SECONDS);
        for (int i = 0; i < 900 && inputBacklog() > 0; i++) Thread.sleep(100);
        equal(inputBacklog(), 0L);
        for (var topic : OUTPUTS) verify(topic, sent.size());
        System.out.printf("%d numbers, %s commits, %s aborts, %s failures%n", sent.size(), commits, aborts, failed);
    }

    static long inputBacklog() throws Exception {
        return admin.topics().getPartitionedStats(INPUT, false).getSubscriptions().get("s").getMsgBacklog();
    }

    static void work(Consumer<Integer> c, List<Producer<Integer>> outputs) {
        while (true) {
            Transaction txn = null;
            try {
                var messages = new ArrayList<>(List.of(c.receive()));
                for (Message<Integer> m; messages.size() < 10 && (m = c.receive(5, TimeUnit.MILLISECONDS)) != null; ) {
                    messages.add(m);
                }
                txn = client.newTransaction().withTransactionTimeout(10, TimeUnit.SECONDS).build().get();
                transform(c, messages, outputs, txn);
            } catch (Exception e) {
                failed.incrementAndGet();
                if (txn != null) txn.abort().exceptionally(unused -> null).join();
                c.redeliverUnacknowledgedMessages();
            }
        }
    }

    static void transform(Consumer<Integer> c, List<Message<Integer>> messages, List<Producer<Integer>> outputs,
                          Transaction txn) throws Exception {
        var steps = new ArrayList<CompletableFuture<?>>();
        for (var m : messages) {
            for (var p : outputs) steps.add(p.newMessage(txn).value(-m.getValue()).sendAsync());
            steps.add(c.acknowledgeAsync(m.getMessageId(), txn));
        }
        for (var step : steps) step.get();
        if (ThreadLocalRandom.current().nextInt(10) == 0) {
            txn.abort().get();
            aborts.incrementAndGet();
        } else {
            txn.commit().get();
            commits.incrementAndGet();
        }
    }

    static void verify(String topic, int count) throws Exception {
        var seen = new BitSet();
        try (var c = consumer(Schema.INT32).topic(topic).subscribe()) {
            for (int i = 0; i < count; i++) {
                int number = -next(c).getValue();
                if (seen.get(number)) throw new AssertionError(topic + " has " + number + " twice");
                seen.set(number);
            }
            equal(c.receive(1, TimeUnit.SECONDS), null);
        }
        equal(seen.nextClearBit(0), count);
    }
}
