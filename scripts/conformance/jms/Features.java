import jakarta.jms.*;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import org.apache.activemq.ActiveMQXAConnectionFactory;
import org.apache.activemq.command.XATransactionId;

/**
 * Tests the JMS features, one in each public method. Arguments: "flotilla" or "activemq", the protocol, the address,
 * and optionally a pattern of test names.
 */
public class Features extends Client {
  private final String name;
  private final Session sender;
  private final Queue queue;
  private final Topic topic;

  private Features(String protocol, String address, String test) throws JMSException {
    super(protocol, address);
    name = test + "." + UUID.randomUUID();
    sender = session();
    queue = sender.createQueue(name);
    topic = sender.createTopic(name);
  }

  public static void main(String[] args) throws Exception {
    int failures = 0;
    for (Method method : Features.class.getDeclaredMethods()) {
      String test = method.getName();
      if (method.getModifiers() != Modifier.PUBLIC || args.length > 3 && !test.matches(args[3])) {
        continue;
      }
      String reason = notApplicable(test, args[0].equals("activemq"), args[1].equals("amqp"));
      if (reason != null) {
        System.out.println("n/a  " + test + ": " + reason);
        continue;
      }
      try (Features features = new Features(args[1], args[2], test)) {
        method.invoke(features);
        System.out.println("ok   " + test);
      } catch (InvocationTargetException e) {
        failures++;
        System.out.print("FAIL " + test + ": ");
        e.getCause().printStackTrace(System.out);
      }
    }
    System.exit(Math.min(failures, 1));
  }

  private static String notApplicable(String test, boolean activemq, boolean qpid) {
    if (test.startsWith("shared") && (activemq || !qpid)) {
      return "ActiveMQ and its client have no shared subscriptions";
    }
    if (test.equals("xaIsRefused") && (activemq || qpid)) {
      return qpid ? "Qpid JMS has no XA" : "ActiveMQ supports XA";
    }
    return null;
  }

  private static String[] numbers(int count) {
    return IntStream.range(0, count).mapToObj(n -> String.format("%04d", n)).toArray(String[]::new);
  }

  public void bodiesAndHeaders() throws Exception {
    Messages.check(sender, session());
  }

  public void orderBeyondPrefetch() throws Exception {
    Session async = connect(null, qpid ? "&jms.forceAsyncSend=true" : "&jms.useAsyncSend=true").createSession();
    send(async, queue, numbers(2500));
    expectOnly(session().createConsumer(queue), numbers(2500));
  }

  public void noPrefetch() throws Exception {
    MessageConsumer first = connect(null, "&jms.prefetchPolicy.all=0").createSession().createConsumer(queue);
    equal(null, first.receiveNoWait());
    expectOnly(first);
    send(sender, queue, "a", "b");
    expect(first, "a");
    expect(session().createConsumer(queue), "b");
  }

  public void topics() throws Exception {
    send(sender, topic, "early");
    MessageConsumer all = session().createConsumer(topic);
    MessageConsumer some = session().createConsumer(topic, "n = 1");
    MessageConsumer foreign = sender.createConsumer(topic, null, true);
    send(sender, topic, "a", "b");
    send(session(), topic, "c");
    expectOnly(all, "a", "b", "c");
    expectOnly(some, "b");
    expectOnly(foreign, "c");
  }

  public void wildcards() throws Exception {
    MessageConsumer one = session().createConsumer(sender.createTopic(name + ".*"));
    MessageConsumer any = session().createConsumer(sender.createTopic(name + ".>"));
    send(sender, sender.createTopic(name + ".a.b"), "deep");
    send(sender, sender.createTopic(name + ".a"), "flat");
    equal(name + ".a", ((Topic) expect(one, "flat").getJMSDestination()).getTopicName());
    expectOnly(any, "deep", "flat");
  }

  public void virtualTopics() throws Exception {
    MessageConsumer present = session().createConsumer(sender.createQueue("Consumer.A.VirtualTopic." + name));
    Queue absent = sender.createQueue("Consumer.B.VirtualTopic." + name);
    session().createConsumer(absent).close();
    send(sender, sender.createTopic("VirtualTopic." + name), "a", "b");
    expectOnly(present, "a", "b");
    expectOnly(session().createConsumer(absent), "a", "b");
  }

  public void durableSubscriptions() throws Exception {
    try (Connection first = connect(name, "")) {
      first.createSession().createDurableSubscriber(topic, "s", "n > 0", false);
    }
    send(sender, topic, "a", "b", "c");
    Session session = connect(name, "").createSession();
    try (MessageConsumer resumed = session.createDurableSubscriber(topic, "s", "n > 0", false)) {
      expectOnly(resumed, "b", "c");
    }
    send(sender, topic, "d", "e");
    try (MessageConsumer changed = session.createDurableSubscriber(topic, "s")) {
      expectOnly(changed);
    }
    send(sender, topic, "f");
    session.unsubscribe("s");
    refused(InvalidDestinationException.class, () -> session.unsubscribe("s"));
    expectOnly(session.createDurableSubscriber(topic, "s"));
  }

  public void uniqueClientID() throws Exception {
    connect(name, "");
    refused(InvalidClientIDException.class, () -> connect(name, qpid ? "&failover.maxReconnectAttempts=1" : ""));
  }

  /** Requires that two consumers both get messages, and each message once. Returns the consumer of each. */
  private Map<String, Integer> spread(MessageConsumer a, MessageConsumer b, int count, Action send) throws Exception {
    BlockingQueue<Map.Entry<Integer, Message>> received = new LinkedBlockingQueue<>();
    a.setMessageListener(m -> received.add(Map.entry(0, m)));
    b.setMessageListener(m -> received.add(Map.entry(1, m)));
    send.run();
    Map<String, Integer> consumers = new HashMap<>();
    String[] last = {"", ""};
    while (consumers.size() < count) {
      Map.Entry<Integer, Message> next = received.poll(WAIT, TimeUnit.MILLISECONDS);
      String text = text(next.getValue());
      equal(null, consumers.put(text, next.getKey()));
      equal(true, last[next.getKey()].compareTo(text) < 0);
      last[next.getKey()] = text;
    }
    equal(null, received.poll(300, TimeUnit.MILLISECONDS));
    equal(true, consumers.containsValue(0) && consumers.containsValue(1));
    return consumers;
  }

  public void competingConsumers() throws Exception {
    spread(session().createConsumer(queue), session().createConsumer(queue), 40,
        () -> send(sender, queue, numbers(40)));
  }

  public void sharedSubscriptions() throws Exception {
    spread(session().createSharedConsumer(topic, name), session().createSharedConsumer(topic, name), 40,
        () -> send(sender, topic, numbers(40)));
  }

  public void sharedDurableSubscriptions() throws Exception {
    try (MessageConsumer a = session().createSharedDurableConsumer(topic, name);
        MessageConsumer b = session().createSharedDurableConsumer(topic, name)) {
      spread(a, b, 40, () -> send(sender, topic, numbers(40)));
      refused(JMSException.class, () -> sender.unsubscribe(name));
    }
    send(sender, topic, "kept");
    try (MessageConsumer later = session().createSharedDurableConsumer(topic, name)) {
      expectOnly(later, "kept");
    }
    sender.unsubscribe(name);
  }

  public void messageGroups() throws Exception {
    String[] texts = numbers(45);
    MessageConsumer[] consumers = {session().createConsumer(queue), session().createConsumer(queue)};
    MessageProducer producer = sender.createProducer(queue);
    Map<String, Integer> owners = spread(consumers[0], consumers[1], texts.length, () -> {
      for (int n = 0; n < texts.length; n++) {
        producer.send(grouped(texts[n], n % 15));
      }
    });
    for (int n = 0; n < texts.length; n++) {
      equal(owners.get(texts[n % 15]), owners.get(texts[n]));
    }
    int owner = owners.get(texts[0]);
    consumers[owner].close();
    consumers[1 - owner].setMessageListener(null);
    producer.send(grouped("moved", 0));
    equal("g0", expect(consumers[1 - owner], "moved").getStringProperty("JMSXGroupID"));
  }

  private Message grouped(String text, int group) throws JMSException {
    Message message = sender.createTextMessage(text);
    message.setStringProperty("JMSXGroupID", "g" + group);
    return message;
  }

  public void temporaryDestinations() throws Exception {
    Session server = session();
    MessageConsumer requests = server.createConsumer(queue);
    for (Destination temporary : List.of(sender.createTemporaryQueue(), sender.createTemporaryTopic())) {
      MessageConsumer replies = sender.createConsumer(temporary);
      Message request = sender.createTextMessage("request");
      request.setJMSReplyTo(temporary);
      sender.createProducer(queue).send(request);
      Destination replyTo = expect(requests, "request").getJMSReplyTo();
      server.createProducer(null).send(replyTo, server.createTextMessage("reply"));
      expect(replies, "reply");
      replies.close();
      if (temporary instanceof TemporaryQueue q) {
        q.delete();
        refused(JMSException.class, () -> send(sender, q, "late"));
      }
    }
  }

  public void selectors() throws Exception {
    send(sender, queue, "a", "b", "c", "d", "e");
    String selector = "n * 2 BETWEEN 2 AND 6 AND n <> 2 AND color IS NULL AND JMSPriority = 4"
        + " AND JMSDeliveryMode IN ('PERSISTENT') AND JMSMessageID LIKE 'ID:%'";
    expectOnly(session().createConsumer(queue, selector), "b", "d");
    expectOnly(session().createConsumer(queue), "a", "c", "e");
    refused(InvalidSelectorException.class, () -> sender.createConsumer(queue, "n ="));
  }

  private List<String> browse(String selector) throws JMSException {
    List<String> texts = new ArrayList<>();
    try (QueueBrowser browser = session().createBrowser(queue, selector)) {
      for (Object message : Collections.list((java.util.Enumeration<?>) browser.getEnumeration())) {
        texts.add(text((Message) message));
      }
    }
    return texts;
  }

  public void browsers() throws Exception {
    equal(List.of(), browse(null));
    send(sender, queue, "a", "b", "c");
    equal(List.of("a", "b", "c"), browse(null));
    equal(List.of("c"), browse("n = 2"));
    equal(false, expect(session().createConsumer(queue), "a", "b", "c").getJMSRedelivered());
  }

  public void automaticAcknowledgements() throws Exception {
    send(sender, queue, "a", "b", "c");
    try (Session auto = sender) {
      expect(auto.createConsumer(queue), "a");
    }
    try (Session lazy = session(Session.DUPS_OK_ACKNOWLEDGE)) {
      expect(lazy.createConsumer(queue), "b", "c");
    }
    expectOnly(session().createConsumer(queue));
  }

  public void clientAcknowledgements() throws Exception {
    send(sender, queue, "a", "b", "c");
    try (Connection connection = connect(null, "")) {
      Session session = connection.createSession(Session.CLIENT_ACKNOWLEDGE);
      MessageConsumer consumer = session.createConsumer(queue);
      expect(consumer, "a", "b").acknowledge();
      expect(consumer, "c");
      session.recover();
      equal(2, expect(consumer, "c").getIntProperty("JMSXDeliveryCount"));
    }
    equal(true, expect(session().createConsumer(queue), "c").getJMSRedelivered());
  }

  public void individualAcknowledgements() throws Exception {
    send(sender, queue, "a", "b", "c");
    try (Connection connection = connect(null, "")) {
      expect(connection.createSession(false, qpid ? 101 : 4).createConsumer(queue), "a", "b").acknowledge();
    }
    expectOnly(session().createConsumer(queue), "a", "c");
  }

  private MessageConsumer deadLetters() throws JMSException {
    // Over AMQP, ActiveMQ's dead letters keep their expiry time, so Qpid JMS would drop them.
    Session session = connect(null, qpid ? "&jms.localMessageExpiry=false" : "").createSession();
    return session.createConsumer(sender.createQueue("ActiveMQ.DLQ"), "JMSCorrelationID = '" + name + "'");
  }

  private Message correlated(String text) throws JMSException {
    Message message = sender.createTextMessage(text);
    message.setJMSCorrelationID(name);
    return message;
  }

  public void expiry() throws Exception {
    MessageConsumer dead = deadLetters();
    sender.createProducer(queue).send(correlated("short"), DeliveryMode.PERSISTENT, 4, 200);
    sender.createProducer(queue).send(correlated("long"), DeliveryMode.PERSISTENT, 4, 600_000);
    expectOnly(sender.createConsumer(topic)); // takes longer than the first message lives
    expectOnly(session().createConsumer(queue), "long");
    expectOnly(dead, "short");
  }

  public void priority() throws Exception {
    MessageProducer producer = sender.createProducer(queue);
    for (String text : List.of("0", "4a", "9", "4b")) {
      producer.send(sender.createTextMessage(text), DeliveryMode.PERSISTENT, text.charAt(0) - '0', 0);
    }
    expectOnly(session().createConsumer(queue), "9", "4a", "4b", "0");
  }

  public void deliveryDelay() throws Exception {
    for (Destination destination : List.of(queue, topic)) {
      MessageConsumer consumer = session().createConsumer(destination);
      MessageProducer producer = sender.createProducer(destination);
      Message message = sender.createTextMessage("late");
      if (qpid) {
        producer.setDeliveryDelay(2000);
      } else {
        message.setLongProperty("AMQ_SCHEDULED_DELAY", 2000);
      }
      producer.send(message);
      send(sender, destination, "now");
      expect(consumer, "now", "late");
      equal(true, System.currentTimeMillis() - message.getJMSTimestamp() >= 1000); // ActiveMQ rounds down
    }
  }

  public void deadLetterQueue() throws Exception {
    sender.createProducer(queue).send(correlated("poison"));
    String limit = qpid ? "maxRedeliveries=2" : "maximumRedeliveries=2";
    Session session = connect(null, "&jms.redeliveryPolicy." + limit).createSession(Session.SESSION_TRANSACTED);
    MessageConsumer consumer = session.createConsumer(queue);
    for (int count = 1; count <= 3; count++) {
      equal(count, expect(consumer, "poison").getIntProperty("JMSXDeliveryCount"));
      session.rollback();
    }
    equal(null, consumer.receive(1500));
    expectOnly(deadLetters(), "poison");
  }

  public void transactions() throws Exception {
    Queue out = sender.createQueue(name + ".out");
    MessageConsumer results = session().createConsumer(out);
    MessageConsumer events = session().createConsumer(topic);
    send(sender, queue, "a", "b", "c");
    try (Connection connection = connect(null, "")) {
      Session session = connection.createSession(Session.SESSION_TRANSACTED);
      MessageConsumer consumer = session.createConsumer(queue);
      expect(consumer, "a", "b");
      send(session, out, "rolled back");
      session.rollback();
      equal(true, expect(consumer, "a", "b").getJMSRedelivered());
      send(session, out, "A", "B");
      send(session, topic, "event");
      expectOnly(results);
      session.commit();
      expect(consumer, "c");
      send(session, out, "never committed");
    }
    expectOnly(results, "A", "B");
    expectOnly(events, "event");
    expectOnly(session().createConsumer(queue), "c");
  }

  public void xaIsRefused() throws Exception {
    XATransactionId id = new XATransactionId();
    id.setGlobalTransactionId(new byte[] {1});
    id.setBranchQualifier(new byte[] {1});
    try (XAConnection connection = new ActiveMQXAConnectionFactory("tcp://" + address).createXAConnection()) {
      XAResource resource = connection.createXASession().getXAResource();
      XAException refusal = refused(XAException.class, () -> {
        resource.start(id, XAResource.TMNOFLAGS);
        resource.end(id, XAResource.TMSUCCESS);
      });
      equal(true, refusal.getMessage().contains("XA"));
    }
  }
}
