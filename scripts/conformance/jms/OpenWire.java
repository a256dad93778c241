import jakarta.jms.*;
import java.net.Socket;
import java.util.BitSet;
import java.util.Objects;
import java.util.Random;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;

/** The options that only activemq-client has. It uses JMS 1.1 alone, as version 5 does. Argument: the address. */
public class OpenWire {
  private static final long WAIT = 30_000;
  private static final String TEXT = "a\0é😀";
  private static String address;

  public static void main(String[] args) {
    address = args[0];
    try {
      for (int version = 9; version <= 12; version++) {
        compressed(version);
      }
      for (String option : new String[] {"optimizeAcknowledge=true", "prefetchPolicy.all=0", "sendAcksAsync=false"}) {
        windowed(option);
      }
      sharedTemporary();
      cutConnections();
      System.exit(0);
    } catch (Throwable e) {
      e.printStackTrace(System.out);
      System.exit(1);
    }
  }

  private static ActiveMQConnection connect(String url) throws JMSException {
    var connection = (ActiveMQConnection) new ActiveMQConnectionFactory(url.replace("@", address)).createConnection();
    connection.start();
    return connection;
  }

  private static Session session(Connection connection) throws JMSException {
    return connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
  }

  private static String text(MessageConsumer consumer) throws JMSException {
    return ((TextMessage) Objects.requireNonNull(consumer.receive(WAIT), "no message")).getText();
  }

  private static void equal(Object want, Object got) {
    if (!Objects.equals(want, got)) {
      throw new AssertionError("wanted " + want + ", got " + got);
    }
  }

  private static void compressed(int version) throws Exception {
    Connection connection = connect("tcp://@?jms.useCompression=true&wireFormat.version=" + version);
    Session s = session(connection);
    BytesMessage bytes = s.createBytesMessage();
    bytes.writeUTF(TEXT);
    MapMessage map = s.createMapMessage();
    map.setString("text", TEXT);
    StreamMessage stream = s.createStreamMessage();
    stream.writeString(TEXT);
    ((ActiveMQConnection) connection).setTrustAllPackages(true);
    Queue queue = s.createQueue("compressed");
    for (Message m : new Message[] {s.createTextMessage(TEXT), bytes, map, stream, s.createObjectMessage(TEXT)}) {
      s.createProducer(queue).send(m);
    }
    MessageConsumer consumer = s.createConsumer(queue);
    equal(TEXT, text(consumer));
    equal(TEXT, ((BytesMessage) consumer.receive(WAIT)).readUTF());
    equal(TEXT, ((MapMessage) consumer.receive(WAIT)).getString("text"));
    equal(TEXT, ((StreamMessage) consumer.receive(WAIT)).readString());
    equal(TEXT, ((ObjectMessage) consumer.receive(WAIT)).getObject());
    connection.close();
  }

  private static void windowed(String option) throws Exception {
    Connection connection = connect("tcp://@?jms.useAsyncSend=true&jms.producerWindowSize=20000"
        + "&jms.prefetchPolicy.queuePrefetch=" + (option.contains("prefetch") ? 0 : 10) + "&jms." + option);
    Session s = session(connection);
    MessageProducer producer = s.createProducer(s.createQueue("left,right"));
    for (int n = 0; n < 100; n++) {
      producer.send(s.createTextMessage(option + n));
    }
    for (String name : new String[] {"left", "right?consumer.exclusive=true"}) {
      MessageConsumer consumer = s.createConsumer(s.createQueue(name));
      for (int n = 0; n < 100; n++) {
        equal(option + n, text(consumer));
      }
      equal(null, consumer.receiveNoWait());
      consumer.close();
    }
    connection.close();
  }

  private static void sharedTemporary() throws Exception {
    Session owner = session(connect("tcp://@"));
    Queue temporary = owner.createTemporaryQueue();
    Session other = session(connect("tcp://@?jms.watchTopicAdvisories=false"));
    other.createProducer(temporary).send(other.createTextMessage(TEXT));
    equal(TEXT, text(owner.createConsumer(temporary)));
    try {
      other.unsubscribe("missing");
      throw new AssertionError("a missing subscription was deleted");
    } catch (InvalidDestinationException expected) {
      // the client has found the exception's class
    }
  }

  /** Moves messages in transactions while the client's socket is closed at arbitrary points. */
  private static void cutConnections() throws Exception {
    int count = 600;
    Session check = connect("tcp://@").createSession(true, Session.SESSION_TRANSACTED);
    Queue in = check.createQueue("cut-in"), out = check.createQueue("cut-out");
    MessageProducer producer = check.createProducer(in);
    for (int n = 0; n < count; n++) {
      producer.send(check.createTextMessage(Integer.toString(n)));
    }
    check.commit();
    MessageConsumer moved = check.createConsumer(out);
    ActiveMQConnection mover = connect("failover:(tcp://@)?jms.prefetchPolicy.all=5"
        + "&jms.redeliveryPolicy.maximumRedeliveries=-1&jms.redeliveryPolicy.initialRedeliveryDelay=0"
        + "&jms.redeliveryPolicy.redeliveryDelay=0");
    var threads = Executors.newScheduledThreadPool(4);
    for (int i = 0; i < 3; i++) {
      threads.submit(() -> move(mover.createSession(true, Session.SESSION_TRANSACTED), in, out));
    }
    BitSet seen = new BitSet();
    for (Random random = new Random(1); seen.cardinality() < count; ) {
      int n = Integer.parseInt(text(moved));
      equal(false, seen.get(n));
      seen.set(n);
      Socket socket = mover.getTransport().narrow(Socket.class);
      if (socket != null && seen.cardinality() % 10 == 0) {
        threads.schedule(() -> {
          socket.close();
          return null;
        }, random.nextInt(10_000), TimeUnit.MICROSECONDS);
      }
    }
    equal(null, moved.receive(1000));
  }

  private static Void move(Session s, Queue in, Queue out) throws JMSException {
    MessageConsumer consumer = s.createConsumer(in);
    for (MessageProducer producer = s.createProducer(out); ; ) {
      try {
        producer.send(s.createTextMessage(text(consumer)));
        s.commit();
      } catch (JMSException e) {
        s.rollback();
      }
    }
  }
}
