import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** The readers of a trial. deployProgram in trial_drivers.go describes the last arguments and the output. */
public class Readers {
    static final CountDownLatch stopping = new CountDownLatch(1);

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        var threads = new ArrayList<Thread>();
        for (int i = 0; i < Integer.parseInt(args[args.length - 2]); i++) {
            int reader = i;
            var consumer = connect(reader, args);
            threads.add(new Thread(() -> consume(consumer, reader, Long.parseLong(args[args.length - 1]))));
        }
        System.out.println("ready");
        threads.forEach(Thread::start);
        System.in.readAllBytes();
        stopping.countDown();
        for (var thread : threads) {
            thread.join();
        }
    }

    static KafkaConsumer<byte[], byte[]> connect(int reader, String[] args) {
        var settings = new Properties();
        for (int i = 1; i < args.length - 2; i++) {
            String[] setting = args[i].split("=", 2);
            settings.put(setting[0], setting[1]);
        }
        settings.put("group.id", args[0] + "-" + reader);
        settings.put("auto.offset.reset", "earliest");
        var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        // A group member's heartbeat thread would go on reading the sockets during a task.
        consumer.assign(consumer.partitionsFor(args[0]).stream()
                .map(p -> new TopicPartition(p.topic(), p.partition())).toList());
        return consumer;
    }

    static void consume(KafkaConsumer<byte[], byte[]> consumer, int reader, long taskSeconds) {
        while (stopping.getCount() > 0) {
            try {
                var lines = new StringBuilder();
                for (var r : consumer.poll(Duration.ofSeconds(1))) {
                    String label = new String(r.value(), 0, 20, StandardCharsets.US_ASCII).split(" ")[0];
                    lines.append("received " + reader + " " + label + " " + r.partition() + "@" + r.offset() + "\n");
                }
                System.out.print(lines);
                if (!lines.isEmpty() && taskSeconds > 0) {
                    stopping.await(taskSeconds, TimeUnit.SECONDS);
                    taskSeconds = 0;
                    System.out.println("worked " + reader);
                }
            } catch (KafkaException | InterruptedException error) {
                System.out.println(error);
            }
        }
        consumer.close();
    }
}
