import java.util.*;
import java.util.concurrent.*;
import org.apache.pulsar.client.admin.PulsarAdmin;
import org.apache.pulsar.client.api.*;
import org.apache.pulsar.client.api.PulsarClientException.TransactionConflictException;
import org.apache.pulsar.client.api.transaction.*;

/** Checks behaviour of transactions that Flotilla and Pulsar share. Arguments: the service URL and the admin URL. */
public class Transactions extends Features {
    public static void main(String[] args) throws Exception {
        client = PulsarClient.builder().serviceUrl(args[0]).enableTransaction(true).build();
        admin = PulsarAdmin.builder().serviceHttpUrl(args[1]).build();
        var clusters = new HashSet<>(admin.clusters().getClusters());
        admin.tenants().createTenant(TENANT,
            org.apache.pulsar.common.policies.data.TenantInfo.builder().allowedClusters(clusters).build());
        admin.namespaces().createNamespace(NAMESPACE);
        check("sends", Transactions::sends);
        check("concurrent", Transactions::concurrent);
        check("individual", Transactions::individual);
        check("batchIndex", Transactions::batchIndex);
        check("cumulative", Transactions::cumulative);
        check("overlap", Transactions::overlap);
        check("chunks", Transactions::chunks);
        check("timeout", Transactions::timeout);
        check("administration", Transactions::administration);
        client = PulsarClient.builder().serviceUrl(args[1]).enableTransaction(true).build();
        check("httpLookup", Transactions::sends);
        System.exit(Math.min(failures, 1));
    }

    static Transaction begin(int seconds) throws Exception {
        return client.newTransaction().withTransactionTimeout(seconds, TimeUnit.SECONDS).build().get();
    }

    static List<Message<String>> take(Consumer<String> c, int count) throws Exception {
        var messages = new ArrayList<Message<String>>();
        while (messages.size() < count) messages.add(next(c));
        return messages;
    }

    static List<String> values(Consumer<String> c, int count) throws Exception {
        return take(c, count).stream().map(Message::getValue).toList();
    }

    static void conflicts(CompletableFuture<Void> ack) throws Exception {
        fails(TransactionConflictException.class, () -> {
            try {
                ack.get();
            } catch (ExecutionException e) {
                throw (Exception) e.getCause();
            }
        });
    }

    /** Checks what a new consumer gets before a message that is sent now. */
    static void left(String topic, String... want) throws Exception {
        try (var p = producer(topic).create();
             var c = consumer(topic).enableBatchIndexAcknowledgment(true).subscribe()) {
            p.send("end");
            equal(values(c, want.length), List.of(want));
            equal(next(c).getValue(), "end");
        }
    }

    static void sends(String topic) throws Exception {
        admin.topics().createPartitionedTopic(topic, 3);
        try (var wide = producer(topic).enableBatching(false).create(); var other = producer(topic + "-other").create();
             var c = consumer(Schema.STRING).topics(List.of(topic, topic + "-other")).subscribe()) {
            Transaction aborted = begin(60), committed = begin(60);
            for (int i = 0; i < 3; i++) wide.newMessage(aborted).value("aborted").send();
            for (int i = 0; i < 3; i++) wide.newMessage(committed).value("m" + i).send();
            other.newMessage(aborted).value("aborted").send();
            other.newMessage(committed).value("m3").send();
            equal(c.receive(300, TimeUnit.MILLISECONDS), null);
            aborted.abort().get();
            committed.commit().get();
            equal(new TreeSet<>(values(c, 4)), Set.of("m0", "m1", "m2", "m3"));
            equal(c.receive(300, TimeUnit.MILLISECONDS), null);
        }
    }

    static void concurrent(String topic) throws Exception {
        try (var p = producer(topic).create()) {
            var open = new ArrayList<Transaction>();
            var want = new ArrayList<String>();
            for (int i = 0; i < 50; i++) open.add(begin(120));
            for (int i = 0; i < 150; i++) {
                p.newMessage(open.get(i % 50)).value("m" + i).sendAsync();
                if (i % 2 == 0) want.add("m" + i);
            }
            var ends = new ArrayList<CompletableFuture<Void>>();
            for (int i = 0; i < 50; i++) ends.add(i % 2 == 0 ? open.get(i).commit() : open.get(i).abort());
            for (var end : ends) end.get();
            try (var c = consumer(topic).subscribe()) {
                equal(new HashSet<>(values(c, want.size())), new HashSet<>(want));
                equal(c.receive(300, TimeUnit.MILLISECONDS), null);
            }
        }
    }

    static void individual(String topic) throws Exception {
        send(producer(topic).enableBatching(false), 3);
        try (var c = consumer(topic).subscriptionType(SubscriptionType.Shared).subscribe()) {
            var m = take(c, 3);
            Transaction committed = begin(60), aborted = begin(60);
            c.acknowledgeAsync(m.get(0).getMessageId(), committed).get();
            c.acknowledgeAsync(m.get(1).getMessageId(), aborted).get();
            conflicts(c.acknowledgeAsync(m.get(0).getMessageId(), aborted));
            aborted.abort().get();
            equal(next(c).getValue(), "m1");
            committed.commit().get();
            conflicts(c.acknowledgeAsync(m.get(0).getMessageId(), begin(60)));
        }
        left(topic, "m1", "m2");
    }

    static void batchIndex(String topic) throws Exception {
        send(producer(topic), 4);
        try (var c = consumer(topic).subscriptionType(SubscriptionType.Shared).enableBatchIndexAcknowledgment(true)
            .subscribe()) {
            var m = take(c, 4);
            Transaction committed = begin(60), aborted = begin(60);
            c.acknowledgeAsync(m.get(0).getMessageId(), committed).get();
            c.acknowledgeAsync(m.get(2).getMessageId(), committed).get();
            c.acknowledgeAsync(m.get(1).getMessageId(), aborted).get();
            conflicts(c.acknowledgeAsync(m.get(2).getMessageId(), aborted));
            committed.commit().get();
            aborted.abort().get();
            equal(values(c, 2), List.of("m1", "m3"));
        }
        left(topic, "m1", "m3");
    }

    static void cumulative(String topic) throws Exception {
        send(producer(topic).enableBatching(false), 4);
        try (var c = consumer(topic).subscribe()) {
            var m = take(c, 4);
            Transaction aborted = begin(60), second = begin(60), committed = begin(60);
            c.acknowledgeCumulativeAsync(m.get(2).getMessageId(), aborted).get();
            conflicts(c.acknowledgeCumulativeAsync(m.get(3).getMessageId(), second));
            aborted.abort().get();
            equal(c.receive(300, TimeUnit.MILLISECONDS), null);
            c.redeliverUnacknowledgedMessages();
            m = take(c, 4);
            c.acknowledgeCumulativeAsync(m.get(0).getMessageId(), committed);
            c.acknowledgeCumulativeAsync(m.get(1).getMessageId(), committed);
            committed.commit().get();
        }
        left(topic, "m2", "m3");
    }

    static void overlap(String topic) throws Exception {
        send(producer(topic).enableBatching(false), 4);
        try (var c = consumer(topic).subscribe()) {
            var m = take(c, 4);
            Transaction wide = begin(60), narrow = begin(60);
            c.acknowledgeAsync(m.get(0).getMessageId(), narrow).get();
            c.acknowledgeCumulativeAsync(m.get(2).getMessageId(), wide).get();
            c.acknowledgeAsync(m.get(1).getMessageId(), narrow).get();
            narrow.commit().get();
            wide.commit().get();
        }
        left(topic, "m3");
    }

    static void chunks(String topic) throws Exception {
        var large = "0123456789".repeat(1000);
        try (var p = producer(topic).enableBatching(false).enableChunking(true).chunkMaxMessageSize(3000).create();
             var c = consumer(topic).subscribe()) {
            var txn = begin(60);
            p.newMessage(txn).value(large).send();
            txn.commit().get();
            equal(next(c).getValue(), large);
        }
    }

    static void timeout(String topic) throws Exception {
        send(producer(topic).enableBatching(false), 1);
        try (var p = producer(topic).create();
             var c = consumer(topic).subscriptionType(SubscriptionType.Shared).subscribe()) {
            var m = next(c);
            var txn = begin(5);
            c.acknowledgeAsync(m.getMessageId(), txn).get();
            p.newMessage(txn).value("late").send();
            equal(next(c).getValue(), "m0");
            fails(ExecutionException.class, () -> txn.commit().get());
        }
        left(topic, "m0");
    }

    static void administration(String topic) throws Exception {
        try (var p = producer(topic).create()) {
            var txn = begin(60);
            p.newMessage(txn).value("aborted").send();
            var described = admin.transactions().getTransactionMetadata(txn.getTxnID());
            equal(described.txnId + " " + described.status + " " + described.timeoutAt, txn.getTxnID() + " OPEN 60000");
            eventually(() -> admin.transactions().getSlowTransactions(1, TimeUnit.MILLISECONDS)
                .containsKey(txn.getTxnID().toString()), true);
            equal(admin.transactions().listTransactionCoordinators().isEmpty(), false);
            admin.transactions().abortTransaction(txn.getTxnID());
            fails(ExecutionException.class, () -> txn.commit().get());
        }
        left(topic);
    }
}
