import jakarta.jms.*;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.UUID;

/** Checks bodies, headers and properties. As a program it does so between an AMQP and an OpenWire address. */
public class Messages {
  private static final List<Object> VALUES = List.of(true, (byte) -1, (short) 2, 3, 1L << 40, 1.5f, 2.25, "größe");

  public static void main(String[] args) throws Exception {
    try (Client amqp = new Client("amqp", args[0]); Client openwire = new Client("openwire", args[1])) {
      check(amqp.session(), openwire.session());
      check(openwire.session(), amqp.session());
    }
  }

  static void check(Session from, Session to) throws JMSException {
    String name = "messages." + UUID.randomUUID();
    MessageProducer out = from.createProducer(from.createQueue(name));
    MessageConsumer in = to.createConsumer(to.createQueue(name));
    headers(from, out, in);
    for (String text : new String[] {"", null, "a\0ß€\uD83D\uDE00", "long".repeat(50_000)}) {
      out.send(from.createTextMessage(text));
      Client.expect(in, text);
    }

    byte[] random = new byte[600_000];
    new Random(1).nextBytes(random);
    BytesMessage bytes = from.createBytesMessage();
    bytes.writeBytes(random);
    out.send(bytes);
    bytes = (BytesMessage) in.receive(Client.WAIT);
    byte[] read = new byte[(int) bytes.getBodyLength()];
    bytes.readBytes(read);
    Client.equal(random, read);

    ArrayList<Object> values = new ArrayList<>(VALUES);
    out.send(from.createObjectMessage(values));
    Client.equal(values, ((ObjectMessage) in.receive(Client.WAIT)).getObject());

    values.addAll(List.of('€', new byte[] {0, -1}));
    MapMessage map = from.createMapMessage();
    StreamMessage stream = from.createStreamMessage();
    for (int i = 0; i < values.size(); i++) {
      map.setObject("k" + i, values.get(i));
      stream.writeObject(values.get(i));
    }
    out.send(map);
    out.send(stream);
    map = (MapMessage) in.receive(Client.WAIT);
    stream = (StreamMessage) in.receive(Client.WAIT);
    for (int i = 0; i < values.size(); i++) {
      Client.equal(values.get(i), map.getObject("k" + i));
      Client.equal(values.get(i), stream.readObject());
    }
  }

  private static void headers(Session from, MessageProducer out, MessageConsumer in) throws JMSException {
    Message sent = from.createMessage();
    sent.setJMSCorrelationID("order-1");
    sent.setJMSType("order");
    sent.setJMSReplyTo(from.createTopic("replies"));
    for (int i = 0; i < VALUES.size(); i++) {
      sent.setObjectProperty("p" + i, VALUES.get(i));
    }
    out.send(sent, DeliveryMode.NON_PERSISTENT, 7, 600_000);
    Message got = in.receive(Client.WAIT);
    Client.equal(headersOf(sent), headersOf(got));
    for (int i = 0; i < VALUES.size(); i++) {
      Client.equal(VALUES.get(i), got.getObjectProperty("p" + i));
    }
  }

  private static Object[] headersOf(Message m) throws JMSException {
    return new Object[] {m.getJMSMessageID(), m.getJMSCorrelationID(), m.getJMSType(), m.getJMSPriority(),
      m.getJMSDeliveryMode(), m.getJMSTimestamp(), m.getJMSExpiration(), m.getJMSRedelivered(),
      ((Topic) m.getJMSReplyTo()).getTopicName(), ((Queue) m.getJMSDestination()).getQueueName()};
  }
}
