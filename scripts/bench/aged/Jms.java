import jakarta.jms.*;
import java.util.Arrays;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * The application of jmsclients.go. The arguments are a failover URL of activemq-client or Qpid JMS, a step, and the
 * step's numbers. The clients have their default settings. Any error that reaches the application ends it.
 */
public class Jms {
  static final int SENDS_PER_COMMIT = 500, CONNECTING_AT_ONCE = 16;
  static ConnectionFactory factory;

  public static void main(String[] args) throws Exception {
    factory = args[0].contains("amqp://") ? new JmsConnectionFactory(args[0]) : new ActiveMQConnectionFactory(args[0]);
    int[] n = Arrays.stream(args).skip(2).mapToInt(Integer::parseInt).toArray();
    Thread.setDefaultUncaughtExceptionHandler((thread, e) -> fail(e));
    switch (args[1]) {
      case "send" -> send(n[0], n[1], n[2], n[3]);
      case "publish" -> publish(n[0], n[1], n[2]);
      case "select" -> consume(n[0], Jms::select);
      case "resume" -> consume(n[0], Jms::resume);
      default -> throw new IllegalArgumentException(args[1]);
    }
  }

  /** Fills the queue in transactions, because a persistent send outside one waits for its own round trip. */
  static void send(int messages, int bytes, int groups, int kinds) throws JMSException {
    try (Connection connection = connect(null)) {
      Session session = connection.createSession(Session.SESSION_TRANSACTED);
      MessageProducer producer = session.createProducer(session.createQueue("jobs"));
      long began = System.nanoTime();
      for (int i = 0; i < messages; i++) {
        Message message = numbered(session, i, bytes);
        message.setStringProperty("kind", "k" + i % groups % kinds);
        message.setStringProperty("JMSXGroupID", "g" + i % groups);
        producer.send(message);
        if ((i + 1) % SENDS_PER_COMMIT == 0 || i + 1 == messages) {
          session.commit();
        }
      }
      System.out.println("Sending, s=" + secondsSince(began));
    }
  }

  /** Creates the durable subscriptions, and publishes while they are away, every other time in a transaction. */
  static void publish(int messages, int bytes, int subscribers) throws Exception {
    long began = System.nanoTime();
    each(subscribers, i -> {
      try (Connection connection = connect("subscriber-" + i)) {
        subscribe(connection);
      }
    });
    System.out.println("Subscribing, s=" + secondsSince(began));
    try (Connection connection = connect(null)) {
      Session[] sessions = {connection.createSession(), connection.createSession(Session.SESSION_TRANSACTED)};
      double[] slowest = {0, 0};
      for (int i = 0; i < messages; i++) {
        Session session = sessions[i % 2];
        try (MessageProducer producer = session.createProducer(session.createTopic("news"))) {
          began = System.nanoTime();
          producer.send(numbered(session, i, bytes));
          if (session.getTransacted()) {
            session.commit();
          }
          slowest[i % 2] = Math.max(slowest[i % 2], secondsSince(began));
        }
      }
      System.out.println("Slowest send, s=" + slowest[0]);
      System.out.println("Slowest transacted send, s=" + slowest[1]);
    }
  }

  static void select(int kind) throws JMSException {
    Session session = connect(null).createSession();
    print(kind, session.createConsumer(session.createQueue("jobs"), "kind = 'k" + kind + "'"));
  }

  static void resume(int subscriber) throws JMSException {
    print(subscriber, subscribe(connect("subscriber-" + subscriber)));
  }

  static MessageConsumer subscribe(Connection connection) throws JMSException {
    Session session = connection.createSession();
    return session.createDurableSubscriber(session.createTopic("news"), "s");
  }

  /** Starts the consumers, and runs until the process is killed or its parent has ended. */
  static void consume(int consumers, Step start) throws InterruptedException {
    each(consumers, start);
    ProcessHandle.current().parent().orElseThrow().onExit().join();
    System.exit(1);
  }

  static void print(int consumerNumber, MessageConsumer consumer) throws JMSException {
    consumer.setMessageListener(message -> {
      try {
        System.out.println(consumerNumber + " " + message.getBody(String.class).strip());
      } catch (JMSException e) {
        fail(e);
      }
    });
  }

  static Connection connect(String clientID) throws JMSException {
    Connection connection = factory.createConnection();
    if (clientID != null) {
      connection.setClientID(clientID);
    }
    connection.setExceptionListener(Jms::fail);
    connection.start();
    return connection;
  }

  static Message numbered(Session session, int number, int bytes) throws JMSException {
    String text = Integer.toString(number);
    return session.createTextMessage(text + " ".repeat(bytes - text.length()));
  }

  interface Step {
    void run(int i) throws JMSException;
  }

  static void each(int count, Step step) throws InterruptedException {
    var pool = Executors.newFixedThreadPool(CONNECTING_AT_ONCE);
    for (int i = 0; i < count; i++) {
      int number = i;
      pool.execute(() -> {
        try {
          step.run(number);
        } catch (JMSException e) {
          fail(e);
        }
      });
    }
    pool.shutdown();
    pool.awaitTermination(1, TimeUnit.DAYS);
  }

  static double secondsSince(long nanos) {
    return (System.nanoTime() - nanos) / 1e9;
  }

  static void fail(Throwable e) {
    e.printStackTrace();
    System.exit(1);
  }
}
