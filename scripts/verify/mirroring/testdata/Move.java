import java.time.Duration;
import java.util.*;
import java.util.concurrent.Callable;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** Moves an application. Arguments: Kafka's address, Flotilla's Kafka address, its binary, its gRPC address. */
public class Move {
    static final TopicPartition ACCOUNTS = new TopicPartition("accounts", 0), EVENTS = new TopicPartition("events", 0);
    static String[] args;
    static int serial;

    public static void main(String[] arguments) throws Exception {
        args = arguments;
        String kafka = args[0], flotilla = args[1];
        var admin = Admin.create(Map.of("bootstrap.servers", kafka));
        admin.createTopics(List.of(new NewTopic("events", 1, (short) 1), new NewTopic("accounts", 1, (short) 1)
            .configs(Map.of("cleanup.policy", "compact,delete", "segment.ms", "1000",
                "min.cleanable.dirty.ratio", "0.01")))).all().get();
        var producer = producer(kafka);
        write(producer, true);
        admin.deleteRecords(Map.of(ACCOUNTS, RecordsToDelete.beforeOffset(3))).all().get();
        await("compaction", () -> {
            write(producer, true);
            return read(kafka, ACCOUNTS).size() < read(kafka, EVENTS).size() - 10;
        });

        cli("mirror create move --topics accounts|events --source " + kafka);
        for (int i = 0; i < 10; i++) write(producer, false);
        var before = new HashMap<TopicPartition, List<String>>();
        for (var p : List.of(ACCOUNTS, EVENTS)) before.put(p, work(kafka, p, 25));
        write(producer, false);
        producer.close();
        cli("mirror status move");
        cli("mirror promote move --yes");

        write(producer(flotilla), false);
        for (var p : List.of(ACCOUNTS, EVENTS)) {
            List<String> source = lasting(read(kafka, p)), target = lasting(read(flotilla, p));
            equal("records of " + p, source, target.subList(0, target.size() - 20));
            var seen = before.get(p);
            seen.addAll(work(flotilla, p, target.size() - seen.size()));
            equal("what the group consumed of " + p, target, seen);
            System.out.println(p + ": " + seen.size() + " records, each consumed once; resumed at " + seen.get(25));
        }
        try (var c = consumer(flotilla, "reader")) {
            equal("log start", 3L, c.beginningOffsets(List.of(ACCOUNTS)).get(ACCOUNTS));
        }
    }

    static KafkaProducer<String, String> producer(String address) {
        var p = new KafkaProducer<>(Map.of("bootstrap.servers", address, "transactional.id", "app",
            "compression.type", "gzip"), new StringSerializer(), new StringSerializer());
        p.initTransactions();
        return p;
    }

    /** Commits, aborts and commits ten records per topic. With overwrite, half of them share a key. */
    static void write(KafkaProducer<String, String> p, boolean overwrite) {
        for (boolean commit : List.of(true, false, true)) {
            p.beginTransaction();
            for (int i = 0; i < 10; i++, serial++) {
                String key = overwrite && i % 2 == 0 ? "overwritten" : "key-" + serial;
                for (var t : List.of("accounts", "events")) p.send(new ProducerRecord<>(t, key, "value-" + serial));
            }
            p.flush();
            if (commit) p.commitTransaction(); else p.abortTransaction();
        }
    }

    /** Leaves out the records that each cluster may compact at any time. */
    static List<String> lasting(List<String> records) {
        return new ArrayList<>(records.stream().filter(r -> !r.contains("overwritten")).toList());
    }

    static KafkaConsumer<String, String> consumer(String address, String group) {
        return new KafkaConsumer<>(Map.of("bootstrap.servers", address, "group.id", group, "max.poll.records", 1,
            "isolation.level", "read_committed", "auto.offset.reset", "earliest", "enable.auto.commit", false,
            "fetch.max.wait.ms", 50), new StringDeserializer(), new StringDeserializer());
    }

    static void poll(KafkaConsumer<String, String> c, List<String> into) {
        for (var r : c.poll(Duration.ofMillis(100))) {
            into.add(r.offset() + " " + r.timestamp() + " " + r.key() + " " + r.value());
        }
    }

    static List<String> read(String address, TopicPartition p) throws Exception {
        try (var c = consumer(address, "reader")) {
            c.assign(List.of(p));
            var got = new ArrayList<String>();
            long end;
            try (var admin = Admin.create(Map.of("bootstrap.servers", address))) {
                end = admin.listOffsets(Map.of(p, OffsetSpec.latest())).all().get().get(p).offset();
            }
            await("the end of " + p, () -> { poll(c, got); return c.position(p) >= end; });
            return got;
        }
    }

    /** Consumes count lasting records as a group member, and commits. */
    static List<String> work(String address, TopicPartition p, int count) throws Exception {
        try (var c = consumer(address, "app-" + p.topic())) {
            c.subscribe(List.of(p.topic()));
            var got = new ArrayList<String>();
            await(count + " records of " + p, () -> { poll(c, got); return lasting(got).size() == count; });
            c.commitSync();
            return lasting(got);
        }
    }

    static void cli(String line) throws Exception {
        var command = new ArrayList<>(List.of(args[2], "--brokers", args[3]));
        command.addAll(List.of(line.split(" ")));
        equal("exit code of " + line, 0, new ProcessBuilder(command).inheritIO().start().waitFor());
    }

    static void await(String what, Callable<Boolean> done) throws Exception {
        for (long deadline = System.currentTimeMillis() + 60_000; !done.call(); ) {
            if (System.currentTimeMillis() > deadline) throw new AssertionError("timed out waiting for " + what);
        }
    }

    static void equal(String what, Object want, Object got) {
        if (!want.equals(got)) throw new AssertionError("want " + want + ", got " + got + ": " + what);
    }
}
