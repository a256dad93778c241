import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Starts a slow consumer for each group that its input names. It prints "received GROUP BODY OFFSET". */
public class Replay {
    static final long MILLIS_PER_RECORD = 20;

    public static void main(String[] args) {
        System.out.println("ready");
        for (var input = new Scanner(System.in); input.hasNext(); ) {
            String group = input.next();
            new Thread(() -> consume(group, args)).start();
        }
        System.exit(0);
    }

    static void consume(String group, String[] args) {
        var settings = new Properties();
        for (int i = 1; i < args.length; i++) {
            String[] setting = args[i].split("=", 2);
            settings.put(setting[0], setting[1]);
        }
        settings.put("group.id", group);
        settings.put("auto.offset.reset", "earliest");
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new ByteArrayDeserializer());
        consumer.subscribe(List.of(args[0]));
        while (true) {
            try {
                var records = consumer.poll(Duration.ofSeconds(1));
                records.forEach(r -> System.out.println("received " + group + " " + r.key() + " " + r.offset()));
                Thread.sleep(MILLIS_PER_RECORD * records.count());
            } catch (KafkaException | InterruptedException error) {
                System.out.println(error);
            }
        }
    }
}
