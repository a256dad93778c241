import jakarta.jms.*;
import java.io.*;
import java.net.URLDecoder;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.concurrent.*;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.ActiveMQSession;
import org.apache.activemq.command.ActiveMQDestination;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * Runs the steps of JMS connections until standard input closes.
 *
 * <p>A request is a line of URL-encoded words: a request ID, a connection ID, a verb, and words of the form name=value.
 * The response has the request ID and one word for each line of the answer. A message is a line of URL-encoded fields.
 */
public class Clients {
  static final Map<String, Client> clients = new ConcurrentHashMap<>();
  static final Map<String, Destination> sharedTemporaries = new ConcurrentHashMap<>();

  public static void main(String[] args) throws IOException {
    ExecutorService pool = Executors.newCachedThreadPool();
    BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line = in.readLine(); line != null; line = in.readLine()) {
      String[] words = line.split(" ");
      pool.execute(() -> System.out.println(words[0] + answer(words)));
    }
    System.exit(0);
  }

  static String answer(String[] words) {
    Map<String, String> options = new LinkedHashMap<>();
    for (int i = 3; i < words.length; i++) {
      String[] pair = URLDecoder.decode(words[i], StandardCharsets.UTF_8).split("=", 2);
      options.put(pair[0], pair[1]);
    }
    List<String> lines = new ArrayList<>();
    try {
      clients.computeIfAbsent(words[1], id -> new Client()).run(words[2], options, lines);
    } catch (Exception e) {
      lines.add("error " + e.getClass().getSimpleName());
    }
    if (words[2].equals("close")) {
      clients.remove(words[1]);
    }
    return lines.stream().map(line -> " " + encode(line)).reduce("", String::concat);
  }

  static String encode(String text) {
    return URLEncoder.encode(text, StandardCharsets.UTF_8);
  }

  /** A connection with one session. */
  static class Client {
    Connection connection;
    Session session;
    final List<String> failures = new CopyOnWriteArrayList<>();
    final Map<String, MessageConsumer> consumers = new HashMap<>();
    final Map<String, QueueBrowser> browsers = new HashMap<>();
    final Map<String, Destination> temporaries = new HashMap<>();
    final List<Message> received = new ArrayList<>();

    void run(String verb, Map<String, String> o, List<String> lines) throws Exception {
      switch (verb) {
        case "connect" -> connect(o);
        case "close" -> connection.close();
        case "send" -> send(destination(o.get("to")), create(o), o);
        case "reply" -> send(message(o).getJMSReplyTo(), create(o), o);
        case "forward" -> send(destination(o.get("to")), message(o), o);
        case "consume" -> consume(o);
        case "poll" -> poll(o.get("consumer"), lines);
        case "failures" -> lines.addAll(failures);
        case "cancel" -> cancel(o.get("consumer"));
        case "ack" -> message(o).acknowledge();
        case "recover" -> session.recover();
        case "commit" -> session.commit();
        case "rollback" -> session.rollback();
        case "unsubscribe" -> session.unsubscribe(o.get("name"));
        case "delete" -> delete(destination(o.get("to")));
        default -> throw new UnsupportedOperationException(verb);
      }
    }

    void connect(Map<String, String> o) throws JMSException {
      boolean qpid = o.get("url").contains("amqp:");
      ConnectionFactory factory =
          qpid ? new JmsConnectionFactory(o.get("url")) : new ActiveMQConnectionFactory(o.get("url"));
      connection = factory.createConnection();
      if (o.containsKey("id")) {
        connection.setClientID(o.get("id"));
      }
      connection.setExceptionListener(e -> failures.add(e.getClass().getSimpleName()));
      connection.start();
      session = connection.createSession(switch (o.getOrDefault("mode", "auto")) {
        case "client" -> Session.CLIENT_ACKNOWLEDGE;
        case "dups" -> Session.DUPS_OK_ACKNOWLEDGE;
        case "individual" -> qpid ? 101 : ActiveMQSession.INDIVIDUAL_ACKNOWLEDGE;
        case "transacted" -> Session.SESSION_TRANSACTED;
        default -> Session.AUTO_ACKNOWLEDGE;
      });
    }

    Destination destination(String address) throws JMSException {
      String[] parts = address.split("://", 2);
      Map<String, Destination> temporaries = address.endsWith(".shared") ? sharedTemporaries : this.temporaries;
      if (parts[0].startsWith("temp-") && !temporaries.containsKey(address)) {
        boolean queue = parts[0].equals("temp-queue");
        temporaries.put(address, queue ? session.createTemporaryQueue() : session.createTemporaryTopic());
      }
      return switch (parts[0]) {
        case "queue" -> session.createQueue(parts[1]);
        case "topic" -> session.createTopic(parts[1]);
        default -> temporaries.get(address);
      };
    }

    void delete(Destination d) throws JMSException {
      if (d instanceof TemporaryQueue queue) {
        queue.delete();
      } else if (d instanceof TemporaryTopic topic) {
        topic.delete();
      } else {
        ((ActiveMQConnection) connection).destroyDestination((ActiveMQDestination) d);
      }
    }

    Message message(Map<String, String> o) {
      return received.get(Integer.parseInt(o.get("message")));
    }

    Message create(Map<String, String> o) throws JMSException {
      String body = o.get("body");
      Message m = switch (o.getOrDefault("kind", "text")) {
        case "bytes" -> session.createBytesMessage();
        case "map" -> session.createMapMessage();
        case "stream" -> session.createStreamMessage();
        case "object" -> session.createObjectMessage(body);
        case "none" -> session.createMessage();
        default -> session.createTextMessage(body);
      };
      if (m instanceof BytesMessage bytes) {
        bytes.writeBytes(body.getBytes(StandardCharsets.UTF_8));
      } else if (m instanceof MapMessage map) {
        map.setString("body", body);
        map.setInt("number", 7);
      } else if (m instanceof StreamMessage stream) {
        stream.writeString(body);
        stream.writeLong(7);
      }
      m.setJMSCorrelationID(o.get("correlation"));
      m.setJMSType(o.get("type"));
      if (o.containsKey("reply")) {
        m.setJMSReplyTo(destination(o.get("reply")));
      }
      if (o.containsKey("group")) {
        m.setStringProperty("JMSXGroupID", o.get("group"));
      }
      if (o.containsKey("seq")) {
        m.setIntProperty("JMSXGroupSeq", Integer.parseInt(o.get("seq")));
      }
      for (var option : o.entrySet()) {
        if (option.getKey().startsWith("p.")) {
          m.setObjectProperty(option.getKey().substring(2), typed(option.getValue()));
        }
      }
      return m;
    }

    static Object typed(String text) {
      String value = text.substring(text.indexOf(':') + 1);
      return switch (text.substring(0, text.indexOf(':') + 1)) {
        case "bool:" -> Boolean.valueOf(value);
        case "byte:" -> Byte.valueOf(value);
        case "short:" -> Short.valueOf(value);
        case "int:" -> Integer.valueOf(value);
        case "long:" -> Long.valueOf(value);
        case "float:" -> Float.valueOf(value);
        case "double:" -> Double.valueOf(value);
        default -> text;
      };
    }

    void send(Destination to, Message m, Map<String, String> o) throws JMSException {
      try (MessageProducer producer = session.createProducer(to)) {
        if (o.containsKey("delivery-delay")) {
          producer.setDeliveryDelay(Long.parseLong(o.get("delivery-delay")));
        }
        int mode = "false".equals(o.get("persistent")) ? DeliveryMode.NON_PERSISTENT : DeliveryMode.PERSISTENT;
        int priority = Integer.parseInt(o.getOrDefault("priority", "4"));
        long ttl = Long.parseLong(o.getOrDefault("ttl", "0"));
        if (!o.containsKey("async") || connection instanceof ActiveMQConnection) {
          producer.send(m, mode, priority, ttl);
          return;
        }
        producer.send(m, mode, priority, ttl, new CompletionListener() {
          public void onCompletion(Message sent) {}

          public void onException(Message sent, Exception e) {
            failures.add(e.getClass().getSimpleName());
          }
        });
      }
    }

    void consume(Map<String, String> o) throws JMSException {
      String query = "";
      for (String[] names : new String[][] {
          {"exclusive", "exclusive"}, {"priority", "priority"}, {"prefetch", "prefetchSize"},
          {"retroactive", "retroactive"}}) {
        if (o.containsKey(names[0]) && connection instanceof ActiveMQConnection && !o.get("to").startsWith("temp-")) {
          query += (query.isEmpty() ? "?" : "&") + "consumer." + names[1] + "=" + o.get(names[0]);
        }
      }
      Destination from = destination(o.get("to") + query);
      String name = o.get("consumer");
      String selector = o.get("selector");
      boolean noLocal = o.containsKey("nolocal");
      if (o.containsKey("browse")) {
        browsers.put(name, session.createBrowser((jakarta.jms.Queue) from, selector));
      } else if (o.containsKey("shared") && o.containsKey("volatile")) {
        consumers.put(name, session.createSharedConsumer((Topic) from, o.get("shared"), selector));
      } else if (o.containsKey("shared")) {
        consumers.put(name, session.createSharedDurableConsumer((Topic) from, o.get("shared"), selector));
      } else if (o.containsKey("durable")) {
        consumers.put(name, session.createDurableSubscriber((Topic) from, o.get("durable"), selector, noLocal));
      } else {
        consumers.put(name, session.createConsumer(from, selector, noLocal));
      }
    }

    void cancel(String name) throws JMSException {
      browsers.remove(name);
      if (consumers.containsKey(name)) {
        consumers.remove(name).close();
      }
    }

    void poll(String name, List<String> lines) throws JMSException {
      if (browsers.containsKey(name)) {
        try (QueueBrowser browser = browsers.remove(name)) {
          for (Enumeration<?> all = browser.getEnumeration(); all.hasMoreElements(); ) {
            lines.add(describe((Message) all.nextElement()));
          }
        }
      }
      MessageConsumer consumer = consumers.get(name);
      for (Message m; consumer != null && (m = consumer.receiveNoWait()) != null; ) {
        lines.add(describe(m));
      }
    }

    String describe(Message m) throws JMSException {
      Map<String, Object> fields = new TreeMap<>();
      fields.put("message", received.size());
      received.add(m);
      describeBody(m, fields);
      fields.put("id", m.getJMSMessageID());
      fields.put("to", address(m.getJMSDestination()));
      fields.put("reply", address(m.getJMSReplyTo()));
      fields.put("correlation", m.getJMSCorrelationID());
      fields.put("type", m.getJMSType());
      fields.put("persistent", m.getJMSDeliveryMode() == DeliveryMode.PERSISTENT);
      fields.put("priority", m.getJMSPriority());
      fields.put("timestamp", m.getJMSTimestamp());
      fields.put("expires", m.getJMSExpiration());
      fields.put("redelivered", m.getJMSRedelivered() ? true : null);
      if (m instanceof ActiveMQMessage own) {
        fields.put("original", address(own.getOriginalDestination()));
        fields.put("group", own.getGroupID());
        fields.put("seq", own.getGroupSequence() == 0 ? null : own.getGroupSequence());
        fields.put("first", own.isJMSXGroupFirstForConsumer() ? true : null);
      }
      for (Enumeration<?> names = m.getPropertyNames(); names.hasMoreElements(); ) {
        String name = (String) names.nextElement();
        fields.put("p." + name, withType(m.getObjectProperty(name)));
      }
      StringJoiner line = new StringJoiner("&");
      fields.forEach((name, value) -> {
        if (value != null) {
          line.add(encode(name) + "=" + encode(value.toString()));
        }
      });
      return line.toString();
    }

    static void describeBody(Message m, Map<String, Object> fields) throws JMSException {
      if (m instanceof TextMessage text) {
        fields.put("body", text.getText());
      } else if (m instanceof BytesMessage bytes) {
        byte[] all = new byte[(int) bytes.getBodyLength()];
        bytes.readBytes(all);
        fields.put("kind", "bytes");
        fields.put("body", new String(all, StandardCharsets.UTF_8));
      } else if (m instanceof MapMessage map) {
        fields.put("kind", "map," + withType(map.getObject("number")));
        fields.put("body", map.getString("body"));
      } else if (m instanceof StreamMessage stream) {
        fields.put("body", stream.readString());
        fields.put("kind", "stream," + withType(stream.readObject()));
      } else if (m instanceof ObjectMessage object) {
        fields.put("kind", "object");
        fields.put("body", object.getObject());
      } else {
        fields.put("kind", "none");
      }
    }

    static String withType(Object value) {
      return value == null || value instanceof String ? (String) value : value.getClass().getSimpleName() + ":" + value;
    }

    static String address(Destination d) throws JMSException {
      if (d instanceof TemporaryQueue || d instanceof TemporaryTopic) {
        return d instanceof TemporaryQueue ? "temp-queue://" : "temp-topic://";
      } else if (d instanceof jakarta.jms.Queue queue) {
        return "queue://" + queue.getQueueName();
      }
      return d instanceof Topic topic ? "topic://" + topic.getTopicName() : null;
    }
  }
}
