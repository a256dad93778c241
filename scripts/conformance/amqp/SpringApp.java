import java.net.URI;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import org.springframework.amqp.AmqpException;
import org.springframework.amqp.AmqpRejectAndDontRequeueException;
import org.springframework.amqp.core.*;
import org.springframework.amqp.rabbit.annotation.EnableRabbit;
import org.springframework.amqp.rabbit.annotation.RabbitListener;
import org.springframework.amqp.rabbit.config.SimpleRabbitListenerContainerFactory;
import org.springframework.amqp.rabbit.connection.CachingConnectionFactory;
import org.springframework.amqp.rabbit.connection.CorrelationData;
import org.springframework.amqp.rabbit.core.RabbitAdmin;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.context.annotation.*;

/** Uses Spring AMQP while brokers fail. Prints "ready", and checks the outcome when standard input closes. */
@Configuration(proxyBeanMethods = false)
@EnableRabbit
public class SpringApp {
    static final Set<String> done = ConcurrentHashMap.newKeySet();

    @Bean
    CachingConnectionFactory connections() {
        var factory = new CachingConnectionFactory(URI.create(System.getenv("AMQP_URL")));
        factory.setPublisherConfirmType(CachingConnectionFactory.ConfirmType.CORRELATED);
        return factory;
    }

    @Bean
    RabbitAdmin admin(CachingConnectionFactory connections) {
        return new RabbitAdmin(connections);
    }

    @Bean
    SimpleRabbitListenerContainerFactory rabbitListenerContainerFactory(CachingConnectionFactory connections) {
        var factory = new SimpleRabbitListenerContainerFactory();
        factory.setConnectionFactory(connections);
        factory.setConcurrentConsumers(2);
        factory.setErrorHandler(rejected -> {});
        return factory;
    }

    @Bean
    Declarables topology() {
        var shop = new TopicExchange("shop");
        var retry = new FanoutExchange("retry");
        var orders = QueueBuilder.durable("orders").quorum().deadLetterExchange("retry").build();
        var waiting = QueueBuilder.durable("orders.wait").ttl(200).deadLetterExchange("shop").build();
        return new Declarables(shop, retry, orders, waiting,
                BindingBuilder.bind(orders).to(shop).with("order.#"), BindingBuilder.bind(waiting).to(retry));
    }

    @Bean
    Queue requests() {
        return new AnonymousQueue();
    }

    @Bean
    Binding requestBinding(Queue requests) {
        return BindingBuilder.bind(requests).to(new TopicExchange("shop")).with("request");
    }

    /** Every tenth order succeeds only when x-death shows two rejections. */
    @RabbitListener(queues = "orders")
    public void order(Message message) {
        var id = new String(message.getBody());
        var deaths = message.getMessageProperties().getXDeathHeader();
        boolean retried = deaths != null
                && deaths.stream().anyMatch(d -> "rejected".equals(d.get("reason")) && (Long) d.get("count") >= 2);
        if (id.endsWith("0") && !retried) {
            throw new AmqpRejectAndDontRequeueException("retry later");
        }
        done.add(id);
    }

    @RabbitListener(queues = "#{requests.name}")
    public String request(String text) {
        return text.toUpperCase();
    }

    /** Sends requests with direct reply-to, and with temporary queues. */
    static void checkReplies(CachingConnectionFactory connections) {
        for (boolean temporary : new boolean[] {false, true}) {
            var template = new RabbitTemplate(connections);
            template.setUseTemporaryReplyQueues(temporary);
            template.setReplyTimeout(30_000);
            for (int i = 0; i < 20; i++) {
                var reply = template.convertSendAndReceive("shop", "request", "ping" + i);
                if (!("PING" + i).equals(reply)) {
                    throw new AssertionError("reply " + i + " is " + reply + ", temporary queues: " + temporary);
                }
            }
            template.stop();
        }
    }

    public static void main(String[] args) throws Exception {
        try (var context = new AnnotationConfigApplicationContext(SpringApp.class)) {
            var connections = context.getBean(CachingConnectionFactory.class);
            var template = new RabbitTemplate(connections);
            checkReplies(connections);
            System.out.println("ready");
            var input = new Thread(() -> new java.util.Scanner(System.in).hasNext());
            input.start();
            var confirmed = new HashSet<String>();
            for (int i = 0; input.isAlive(); i++) {
                var sent = new CorrelationData("order" + i);
                try {
                    template.convertAndSend("shop", "order.new", sent.getId(), sent);
                    if (sent.getFuture().get(60, TimeUnit.SECONDS).ack()) {
                        confirmed.add(sent.getId());
                    }
                } catch (AmqpException e) {
                    System.err.println("not confirmed: " + e);
                }
            }
            long deadline = System.currentTimeMillis() + 90_000;
            while (confirmed.isEmpty() || !done.containsAll(confirmed)) {
                if (System.currentTimeMillis() > deadline) {
                    confirmed.removeAll(done);
                    throw new AssertionError(done.size() + " orders were handled; lost: " + confirmed);
                }
                Thread.sleep(100);
            }
            checkReplies(connections);
            System.out.println(confirmed.size() + " confirmed orders were handled");
        }
    }
}
