import java.util.*;
import java.util.concurrent.*;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.RetriableException;

/** A member of a group, which polls and commits in its own thread until it is closed. */
class Member implements AutoCloseable {
    private final BlockingQueue<String> received = new LinkedBlockingQueue<>();
    private final Thread thread;
    private volatile String assignment = "";
    private volatile boolean closing;

    Member(Clients clients, String topic, String by, Map<String, String> settings) {
        if (by.equals("share")) {
            var consumer = clients.shareConsumer(settings);
            consumer.subscribe(List.of(topic));
            thread = new Thread(() -> share(consumer, "explicit".equals(settings.get("share.acknowledgement.mode"))));
        } else {
            var consumer = clients.consumer(settings);
            switch (by) {
                case "pattern" -> consumer.subscribe(Pattern.compile(topic + ".*"));
                case "broker-pattern" -> consumer.subscribe(new SubscriptionPattern(topic + ".*"));
                default -> consumer.subscribe(List.of(topic));
            }
            thread = new Thread(() -> consume(consumer, !"true".equals(settings.get("enable.auto.commit"))));
        }
        clients.opened.push(this);
        thread.setUncaughtExceptionHandler((t, error) -> received.add(Results.error(error)));
        thread.start();
    }

    private void consume(Consumer<String, String> consumer, boolean commits) {
        try (consumer) {
            boolean uncommitted = false;
            while (!closing) {
                for (var record : consumer.poll(Clients.POLL)) {
                    received.add(Results.record(record));
                    uncommitted = commits;
                }
                if (uncommitted) uncommitted = !commit(consumer);
                assignment = consumer.assignment().stream().map(p -> "" + p.partition())
                        .collect(Collectors.joining(" "));
            }
        }
    }

    private static boolean commit(Consumer<String, String> consumer) {
        try {
            consumer.commitSync();
            return true;
        } catch (RebalanceInProgressException | CommitFailedException | RetriableException e) {
            return false;
        }
    }

    private void share(ShareConsumer<String, String> consumer, boolean explicit) {
        try (consumer) {
            while (!closing) {
                var records = consumer.poll(Clients.POLL);
                if (records.isEmpty()) continue;
                if (explicit) records.forEach(consumer::acknowledge);
                consumer.commitSync().values().forEach(error -> error.map(Results::error).ifPresent(received::add));
                records.forEach(record -> received.add(Results.record(record)));
            }
        }
    }

    List<String> report() {
        List<String> words = new ArrayList<>(List.of("assigned " + assignment));
        received.drainTo(words);
        return words;
    }

    @Override
    public void close() throws InterruptedException {
        closing = true;
        thread.join();
    }
}
