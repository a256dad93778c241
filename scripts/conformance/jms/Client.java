import jakarta.jms.*;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Connections of Qpid JMS ("amqp") or activemq-client ("openwire"), both with failover, and assertions. */
class Client implements AutoCloseable {
  static final long WAIT = 20_000;

  interface Action {
    void run() throws Exception;
  }

  final boolean qpid;
  final String address;
  private final List<Connection> connections = new ArrayList<>();

  Client(String protocol, String address) {
    this.qpid = protocol.equals("amqp");
    this.address = address;
  }

  /** Each of the options begins with an ampersand. */
  ConnectionFactory factory(String options) {
    if (qpid) {
      return new JmsConnectionFactory("failover:(amqp://" + address + ")?failover.maxReconnectDelay=500" + options);
    }
    var factory = new ActiveMQConnectionFactory("failover:(tcp://" + address + ")?maxReconnectDelay=500" + options);
    factory.getRedeliveryPolicy().setInitialRedeliveryDelay(0);
    factory.getRedeliveryPolicy().setRedeliveryDelay(0);
    factory.setTrustedPackages(List.of("java.lang", "java.util"));
    return factory;
  }

  Connection connect(String clientID, String options) throws JMSException {
    Connection connection = factory(options).createConnection();
    connections.add(connection);
    if (clientID != null) {
      connection.setClientID(clientID);
    }
    connection.start();
    return connection;
  }

  /** Returns a session on a new connection, which a load balancer sends to another broker. */
  Session session(int mode) throws JMSException {
    return connect(null, "").createSession(mode);
  }

  Session session() throws JMSException {
    return session(Session.AUTO_ACKNOWLEDGE);
  }

  @Override
  public void close() throws JMSException {
    for (Connection connection : connections) {
      connection.close();
    }
  }

  /** Sends text messages whose property "n" counts from 0. */
  static void send(Session session, Destination to, String... texts) throws JMSException {
    try (MessageProducer producer = session.createProducer(to)) {
      for (int n = 0; n < texts.length; n++) {
        Message message = session.createTextMessage(texts[n]);
        message.setIntProperty("n", n);
        producer.send(message);
      }
    }
  }

  static String text(Message message) throws JMSException {
    return message == null ? "no message" : ((TextMessage) message).getText();
  }

  /** Requires these messages next, and returns the last. */
  static Message expect(MessageConsumer consumer, String... texts) throws JMSException {
    Message message = null;
    for (String text : texts) {
      message = consumer.receive(WAIT);
      equal(text, text(message));
    }
    return message;
  }

  static void expectOnly(MessageConsumer consumer, String... texts) throws JMSException {
    expect(consumer, texts);
    equal("no message", text(consumer.receive(300)));
  }

  static void equal(Object want, Object got) {
    if (!Objects.deepEquals(want, got)) {
      throw new AssertionError(String.format("wanted and got: %.500s", Arrays.deepToString(new Object[] {want, got})));
    }
  }

  static <T extends Exception> T refused(Class<T> kind, Action action) {
    try {
      action.run();
    } catch (Exception e) {
      if (kind.isInstance(e)) {
        return kind.cast(e);
      }
      throw new AssertionError("wanted " + kind + ", got " + e, e);
    }
    throw new AssertionError("wanted " + kind + ", got no error");
  }
}
