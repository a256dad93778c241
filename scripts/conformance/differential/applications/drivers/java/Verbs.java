import com.fasterxml.jackson.databind.ObjectMapper;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;

/** Answers the requests of one scenario. */
class Verbs {
    private static final ObjectMapper JSON = new ObjectMapper();

    private final Clients clients;
    private final Map<String, Object> variables = new HashMap<>();
    private final Map<String, Producer<String, String>> producers = new HashMap<>();
    private final Map<String, Member> members = new HashMap<>();
    private final List<Future<RecordMetadata>> sent = new ArrayList<>();

    Verbs(Clients clients) {
        this.clients = clients;
    }

    List<?> run(String verb, List<String> args) throws Exception {
        if (verb.equals("uncalled")) return Calls.uncalled();
        String name = args.get(0);
        switch (verb) {
            case "eval" -> {
                Object value = new Expression(name, variables, clients).evaluate();
                return List.of(JSON.writeValueAsString(Results.tree(value)));
            }
            case "producer" -> producers.put(name, producer(settings(from(args, 1))));
            case "send" -> send(producers.get(name), args.get(1), from(args, 2));
            case "flush" -> {
                return outcomes();
            }
            case "begin" -> producers.get(name).beginTransaction();
            case "end" -> end(producers.get(name), args.get(1));
            case "join" -> members.put(name, new Member(clients, args.get(1), args.get(2), settings(from(args, 3))));
            case "leave" -> members.get(name).close();
            case "report" -> {
                return members.get(name).report();
            }
            case "write" -> {
                return write(name, args.get(1), args.get(2), from(args, 3));
            }
            case "configure", "setting" -> {
                return administer(verb, new ConfigResource(ConfigResource.Type.TOPIC, name), from(args, 1));
            }
            default -> {
                return consume(verb, new TopicPartition(name, 0), from(args, 1));
            }
        }
        return List.of();
    }

    private static List<String> from(List<String> args, int first) {
        return args.subList(first, args.size());
    }

    private static Map<String, String> settings(List<String> words) {
        Map<String, String> settings = new HashMap<>();
        words.stream().map(word -> word.split("=", 2)).forEach(pair -> settings.put(pair[0], pair[1]));
        return settings;
    }

    private Producer<String, String> producer(Map<String, String> settings) {
        var producer = clients.producer(settings);
        if (settings.containsKey("transactional.id")) producer.initTransactions();
        return producer;
    }

    private void send(Producer<String, String> producer, String topic, List<String> records) {
        for (String text : records) {
            String[] f = Arrays.stream(text.split("\\|", -1)).map(s -> s.equals("~") ? null : s).toArray(String[]::new);
            var record = new ProducerRecord<>(topic, Integer.valueOf(f[0]), Long.valueOf(f[2]), f[3], f[4]);
            for (String header : f[5].split(",")) {
                String[] pair = header.split(":", 2);
                if (pair.length == 2) record.headers().add(pair[0], pair[1].getBytes());
            }
            sent.add(producer.send(record));
        }
    }

    private List<Object> outcomes() throws InterruptedException {
        List<Object> outcomes = new ArrayList<>();
        long deadline = System.nanoTime() + Clients.PATIENCE.toNanos();
        for (var future : sent) {
            try {
                outcomes.add(future.get(deadline - System.nanoTime(), TimeUnit.NANOSECONDS).offset());
            } catch (ExecutionException | TimeoutException e) {
                outcomes.add(Results.error(e));
            }
        }
        sent.clear();
        return outcomes;
    }

    private static void end(Producer<String, String> producer, String ending) {
        if (ending.equals("commit")) producer.commitTransaction();
        else producer.abortTransaction();
    }

    private List<?> write(String topic, String codec, String ending, List<String> records) throws Exception {
        boolean transactional = !ending.equals("plain");
        var settings = new HashMap<>(Map.of("compression.type", codec));
        if (transactional) settings.put("transactional.id", topic);
        try (var producer = producer(settings)) {
            if (transactional) producer.beginTransaction();
            send(producer, topic, records);
            List<?> outcomes = outcomes();
            if (transactional) end(producer, ending);
            return outcomes;
        }
    }

    private List<?> administer(String verb, ConfigResource topic, List<String> args) throws Exception {
        try (Admin admin = clients.admin()) {
            if (verb.equals("setting")) {
                return List.of(admin.describeConfigs(List.of(topic)).all().get().get(topic).get(args.get(0)).value());
            }
            var change = new AlterConfigOp(new ConfigEntry(args.get(0), args.get(1)), AlterConfigOp.OpType.SET);
            admin.incrementalAlterConfigs(Map.of(topic, List.of(change))).all().get();
            return List.of();
        }
    }

    private List<?> consume(String verb, TopicPartition p, List<String> args) throws Exception {
        try (var c = clients.consumer(Map.of("group.id", p.topic(), "isolation.level", "read_committed",
                "max.poll.records", 1, "fetch.max.wait.ms", 100))) {
            switch (verb) {
                case "read":
                    c.assign(List.of(p));
                    c.seek(p, Long.parseLong(args.get(0)));
                    return clients.take(c, Integer.parseInt(args.get(1))).stream().map(Results::record).toList();
                case "bounds":
                    return List.of(c.beginningOffsets(List.of(p)).get(p), c.endOffsets(List.of(p)).get(p));
                case "resume":
                    c.subscribe(List.of(p.topic()));
                    var record = clients.take(c, 1).get(0);
                    c.commitSync(Map.of(p, new OffsetAndMetadata(record.offset() + 1, record.leaderEpoch(), "")));
                    return List.of(Results.record(record));
                case "commit":
                    c.commitSync(Map.of(p, new OffsetAndMetadata(Long.parseLong(args.get(0)), args.get(1))));
                    return List.of();
                case "committed":
                    OffsetAndMetadata found = c.committed(Set.of(p)).get(p);
                    return found == null ? List.of(-1) : List.of(found.offset(), found.metadata());
                default:
                    throw new Calls.Mistake("no verb " + verb);
            }
        }
    }
}
