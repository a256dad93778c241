import jakarta.jms.*;
import java.util.BitSet;
import java.util.concurrent.atomic.AtomicInteger;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.jms.annotation.EnableJms;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.config.DefaultJmsListenerContainerFactory;
import org.springframework.messaging.handler.annotation.SendTo;

/**
 * Transacted listeners move orders from one queue to another, slowly until standard input closes. Each order must then
 * be in the second queue exactly once. Arguments: the protocol and the address.
 */
@EnableJms
public class SpringApp {
  private static final int ORDERS = 3000;
  private static final AtomicInteger calls = new AtomicInteger();
  private static volatile boolean slow = true;
  private static Client client;

  @Bean
  DefaultJmsListenerContainerFactory jmsListenerContainerFactory() {
    DefaultJmsListenerContainerFactory factory = new DefaultJmsListenerContainerFactory();
    factory.setConnectionFactory(client.factory("&jms.prefetchPolicy.all=20"));
    factory.setSessionTransacted(true);
    factory.setRecoveryInterval(200L);
    factory.setErrorHandler(e -> {});
    return factory;
  }

  @JmsListener(destination = "orders", concurrency = "2-2")
  @JmsListener(destination = "orders", concurrency = "2-2")
  @JmsListener(destination = "orders", concurrency = "2-2")
  @SendTo("invoices")
  String invoice(String order) throws InterruptedException {
    Thread.sleep(slow ? 50 : 0); // the work, so that the orders outlast the failures
    if (calls.incrementAndGet() % 100 == 0) {
      throw new ArithmeticException("this attempt is rolled back");
    }
    return order;
  }

  public static void main(String[] args) {
    try {
      client = new Client(args[0], args[1]);
      run();
      System.exit(0);
    } catch (Throwable e) {
      e.printStackTrace(System.out);
      System.exit(1);
    }
  }

  private static void run() throws Exception {
    try (Session session = client.session(Session.SESSION_TRANSACTED)) {
      MessageProducer producer = session.createProducer(session.createQueue("orders"));
      for (int n = 0; n < ORDERS; n++) {
        producer.send(session.createTextMessage(Integer.toString(n)));
      }
      session.commit();
    }
    AnnotationConfigApplicationContext listeners = new AnnotationConfigApplicationContext(SpringApp.class);
    System.out.println("ready");
    System.in.readAllBytes();
    slow = false;
    System.out.println(calls + " calls while brokers were killed");

    // The client's own duplicate detection would hide the broker's duplicates.
    Session session = client.connect(null, client.qpid ? "" : "&jms.checkForDuplicates=false").createSession();
    MessageConsumer invoices = session.createConsumer(session.createQueue("invoices"));
    BitSet seen = new BitSet();
    while (seen.cardinality() < ORDERS) {
      Message message = invoices.receive(60_000);
      if (message == null) {
        seen.flip(0, ORDERS);
        throw new AssertionError("lost " + seen + "; first dead letter: "
            + session.createConsumer(session.createQueue("ActiveMQ.DLQ")).receive(2000));
      }
      int n = Integer.parseInt(Client.text(message));
      if (seen.get(n)) {
        throw new AssertionError("duplicated " + n);
      }
      seen.set(n);
    }
    listeners.close();
    Client.expectOnly(session.createConsumer(session.createQueue("orders")));
    Client.expectOnly(invoices);
    System.out.println(ORDERS + " invoices, each once, from " + calls + " calls");
  }
}
