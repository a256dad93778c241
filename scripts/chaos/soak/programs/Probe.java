import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.RecordTooLargeException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** A producer and a group member. programProbe in probe_kafka.go describes the input and the output. */
public class Probe {
    static final String OVERSIZED = "oversized" + " ".repeat(800_000);

    static String topic;
    static KafkaProducer<String, String> producer;
    static volatile boolean stopping;

    public static void main(String[] args) throws InterruptedException {
        topic = args[0];
        var settings = new Properties();
        for (int i = 1; i < args.length; i++) {
            String[] setting = args[i].split("=", 2);
            settings.put(setting[0], setting[1]);
        }
        producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        boolean transactional = settings.containsKey("transactional.id");
        if (transactional) {
            producer.initTransactions();
            settings.put("isolation.level", "read_committed");
        }
        producer.partitionsFor(topic);
        var member = new Thread(() -> consume(settings));
        member.setDaemon(true);
        member.start();
        System.out.println("ready");
        for (var input = new Scanner(System.in); input.hasNext(); ) {
            if (transactional) {
                transact(input.nextInt(), input.next());
            } else {
                send(input.nextInt(), input.next());
            }
        }
        producer.close();
        stopping = true;
        member.join();
    }

    static void report(String body, Exception error) {
        System.out.println(error == null ? "acked " + body : "failed " + body + " " + error);
    }

    static void send(int partition, String body) {
        if (!body.equals("oversized")) {
            producer.send(new ProducerRecord<>(topic, partition, null, body), (stored, error) -> report(body, error));
            return;
        }
        producer.send(new ProducerRecord<>(topic, partition, null, OVERSIZED), (stored, error) -> {
            if (!(error instanceof RecordTooLargeException)) {
                System.out.println("the result of an oversized record is " + error);
            }
        });
        producer.flush();
    }

    static void transact(int partition, String body) {
        producer.beginTransaction();
        if (body.equals("oversized")) {
            producer.send(new ProducerRecord<>(topic, partition, null, "aborted"));
            send(partition, body);
            producer.abortTransaction();
            return;
        }
        try {
            producer.send(new ProducerRecord<>(topic, partition, null, body));
            producer.commitTransaction();
            report(body, null);
        } catch (KafkaException error) {
            report(body, error);
            producer.abortTransaction();
        }
    }

    static void consume(Properties settings) {
        settings.put("group.id", topic);
        settings.put("auto.offset.reset", "earliest");
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic));
        while (!stopping) {
            try {
                var records = consumer.poll(Duration.ofSeconds(1));
                records.forEach(r -> System.out.println("received " + r.value().strip() + " " + r.offset()));
                if (!records.isEmpty()) {
                    consumer.commitSync();
                    System.out.println("committed");
                }
            } catch (KafkaException error) {
                System.out.println(error);
            }
        }
        consumer.close();
    }
}
