import jakarta.jms.*;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import org.apache.qpid.jms.JmsTransactionInDoubtException;

/** What an application sees at a broker's limits. Arguments: "disk" or "subscriber", a protocol, and its address. */
public class Limits extends Client {
  Limits(String protocol, String address) {
    super(protocol, address);
  }

  public static void main(String[] args) {
    try {
      var limits = new Limits(args[1], args[2]);
      if (args[0].equals("disk")) {
        limits.fullDisk(args[1]);
      } else {
        limits.slowSubscriber(args[1]);
      }
      promptly("close", limits::close);
      System.exit(0);
    } catch (Throwable e) {
      e.printStackTrace(System.out);
      System.exit(1);
    }
  }

  /** Requires that an action ends by itself, since neither client has a send timeout by default. */
  static void promptly(String name, Action action) throws Exception {
    long began = System.nanoTime();
    var task = new FutureTask<Void>(() -> {
      action.run();
      return null;
    });
    new Thread(task).start();
    System.out.print(name);
    task.get(2 * WAIT, TimeUnit.MILLISECONDS);
    System.out.println(": " + (System.nanoTime() - began) / 1_000_000 + " ms");
  }

  static void full(String name, Class<? extends JMSException> kind, Action action) throws Exception {
    promptly(name, () -> {
      JMSException e = refused(kind, action);
      if (!e.getMessage().contains("disk is full")) {
        throw e;
      }
    });
  }

  void fullDisk(String name) throws Exception {
    Session s = connect(name, "").createSession(Session.AUTO_ACKNOWLEDGE);
    Queue queue = s.createQueue(name);
    full("first send", ResourceAllocationException.class, () -> send(s, queue, "1"));
    full("second send", ResourceAllocationException.class, () -> send(s, queue, "2"));

    Topic topic = s.createTopic(name);
    s.createDurableSubscriber(topic, "d");
    full("send to a subscription", ResourceAllocationException.class, () -> send(s, topic, "3"));

    Class<? extends JMSException> failedCommit =
        qpid ? JmsTransactionInDoubtException.class : TransactionRolledBackException.class;
    Session tx = session(Session.SESSION_TRANSACTED);
    send(tx, queue, "4");
    full("commit to one queue", failedCommit, tx::commit);
    send(tx, queue, "5");
    send(tx, topic, "6");
    full("commit to two queues", failedCommit, tx::commit);

    // Both clients send a non-persistent message asynchronously.
    MessageProducer producer = s.createProducer(s.createQueue(name + ".async"));
    producer.send(s.createMessage(), DeliveryMode.NON_PERSISTENT, Message.DEFAULT_PRIORITY, 0);
    full("send behind an asynchronous one", ResourceAllocationException.class, () -> producer.send(s.createMessage()));
    send(tx, producer.getDestination(), "7");
    full("commit behind an asynchronous send", failedCommit, tx::commit);
  }

  /** All sends succeed, and the subscriber learns that its subscription has ended. */
  void slowSubscriber(String name) throws Exception {
    Connection slow = connect(null, "&jms.prefetchPolicy.all=1");
    var failure = new CompletableFuture<JMSException>();
    slow.setExceptionListener(failure::complete);
    Session s = session();
    Topic topic = s.createTopic(name);
    MessageConsumer consumer = slow.createSession(Session.AUTO_ACKNOWLEDGE).createConsumer(topic);
    MessageProducer producer = s.createProducer(topic);
    BytesMessage large = s.createBytesMessage();
    large.writeBytes(new byte[512 << 10]);
    for (int n = 0; n < 160; n++) {
      producer.send(large);
    }
    if (!qpid) { // Qpid JMS tells the ExceptionListener only of consumers that have a MessageListener
      equal(true, failure.get(WAIT, TimeUnit.MILLISECONDS).getMessage().contains("cancelled"));
    }
    promptly("receive", () -> refused(JMSException.class, () -> {
      while (true) {
        consumer.receive();
      }
    }));
  }
}
