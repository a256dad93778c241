import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** A producer and a group member. runProbeProgram in probe_kafka.go describes the input and the output. */
public class Probe {
    public static void main(String[] args) {
        String topic = args[0];
        var settings = new Properties();
        for (int i = 1; i < args.length; i++) {
            String[] setting = args[i].split("=", 2);
            settings.put(setting[0], setting[1]);
        }
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        new Thread(() -> consume(topic, settings)).start();
        for (var input = new Scanner(System.in); input.hasNext(); ) {
            int partition = input.nextInt();
            String body = input.next();
            producer.send(new ProducerRecord<>(topic, partition, null, body),
                (stored, error) -> System.out.println(error == null ? "acked " + body : error));
        }
        System.exit(0);
    }

    static void consume(String topic, Properties settings) {
        settings.put("group.id", topic);
        settings.put("auto.offset.reset", "earliest");
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic));
        while (true) {
            try {
                var records = consumer.poll(Duration.ofSeconds(1));
                records.forEach(r -> System.out.println("received " + r.value() + " " + r.offset()));
                if (!records.isEmpty()) {
                    consumer.commitSync();
                    System.out.println("committed");
                }
            } catch (KafkaException error) {
                System.out.println(error);
            }
        }
    }
}
