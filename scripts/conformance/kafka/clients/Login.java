import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.SaslAuthenticationException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Logs in with SASL_PLAINTEXT, and reads its own record. Arguments: MECHANISM ADDRESS USER PASSWORD. */
public class Login {
    public static void main(String[] args) throws Exception {
        String module = args[0].equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule";
        String jaas = "org.apache.kafka.common.security.%s required username='%s' password='%s';";
        Map<String, Object> settings = Map.of("bootstrap.servers", args[1], "security.protocol", "SASL_PLAINTEXT",
            "sasl.mechanism", args[0], "sasl.jaas.config", jaas.formatted(module, args[2], args[3]),
            "group.id", "readers", "auto.offset.reset", "earliest");
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>("greetings", "received")).get();
        } catch (ExecutionException e) {
            if (!(e.getCause() instanceof SaslAuthenticationException)) throw e;
            System.out.println("refused");
            return;
        }
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("greetings"));
            System.out.println(consumer.poll(Duration.ofMinutes(2)).iterator().next().value());
        }
    }
}
