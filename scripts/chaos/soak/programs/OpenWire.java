import jakarta.jms.BytesMessage;
import jakarta.jms.JMSException;
import jakarta.jms.Session;
import java.io.BufferedReader;
import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.ArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.ActiveMQMessageProducer;
import org.apache.activemq.AsyncCallback;
import org.apache.activemq.transport.DefaultTransportListener;

/** The activemq-client writer or readers of a trial. trial_programs.go describes the arguments and the output. */
public class OpenWire {
    static final CountDownLatch stopping = new CountDownLatch(1);

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        String queue = args[0], authority = args[2], scheme = authority.isEmpty() ? "tcp://" : "ssl://";
        if (!authority.isEmpty()) {
            trust(authority);
        }
        String url = "failover:(" + scheme + args[1].replace(",", "," + scheme) + ")?randomize=false";
        var factory = new ActiveMQConnectionFactory(args[3], args[4], url);
        if (args[5].equals("write")) {
            write(connect(factory), queue);
        } else {
            factory.getPrefetchPolicy().setQueuePrefetch(Integer.parseInt(args[6]));
            read(factory, queue, Integer.parseInt(args[7]), Long.parseLong(args[8]));
        }
    }

    static void trust(String authority) throws Exception {
        var store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null, null);
        try (var file = new FileInputStream(authority)) {
            store.setCertificateEntry("authority", CertificateFactory.getInstance("X.509").generateCertificate(file));
        }
        var trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        trust.init(store);
        var context = SSLContext.getInstance("TLS");
        context.init(null, trust.getTrustManagers(), null);
        SSLContext.setDefault(context);
    }

    static ActiveMQConnection connect(ActiveMQConnectionFactory factory) throws JMSException {
        var connection = (ActiveMQConnection) factory.createConnection();
        connection.setExceptionListener(System.out::println);
        connection.start();
        connection.addTransportListener(new DefaultTransportListener() {
            @Override
            public void transportInterupted() {
                System.err.println("Disconnected");
            }
        });
        return connection;
    }

    static void write(ActiveMQConnection connection, String queue) throws JMSException, IOException {
        var session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
        var producer = (ActiveMQMessageProducer) session.createProducer(session.createQueue(queue));
        System.out.println("ready");
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.US_ASCII));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] parts = line.split(" ", 2);
            var outcome = new Outcome(parts[0], new AtomicBoolean());
            try {
                var message = session.createBytesMessage();
                message.writeBytes(parts[1].getBytes(StandardCharsets.US_ASCII));
                producer.send(message, outcome);
            } catch (JMSException error) {
                outcome.onException(error);
            }
        }
        connection.close();
    }

    /** Prints one line for a message, although a send that throws may also call back. */
    record Outcome(String number, AtomicBoolean printed) implements AsyncCallback {
        @Override
        public void onSuccess() {
            print("sent " + number);
        }

        @Override
        public void onException(JMSException error) {
            print("failed " + number + " " + error);
        }

        void print(String line) {
            if (!printed.getAndSet(true)) {
                System.out.println(line);
            }
        }
    }

    static void read(ActiveMQConnectionFactory factory, String queue, int readers, long taskSeconds) throws Exception {
        var threads = new ArrayList<Thread>();
        for (int i = 0; i < readers; i++) {
            int reader = i;
            var connection = connect(factory);
            threads.add(new Thread(() -> consume(connection, queue, reader, taskSeconds)));
        }
        System.out.println("ready");
        threads.forEach(Thread::start);
        System.in.readAllBytes();
        stopping.countDown();
        for (var thread : threads) {
            thread.join();
        }
    }

    /** The failover transport hides lost connections, so an exception ends the program and fails the run. */
    static void consume(ActiveMQConnection connection, String queue, int reader, long taskSeconds) {
        try (connection) {
            var session = connection.createSession(false, Session.CLIENT_ACKNOWLEDGE);
            var consumer = session.createConsumer(session.createQueue(queue));
            while (stopping.getCount() > 0) {
                var message = (BytesMessage) consumer.receive(1000);
                if (message == null) {
                    continue;
                }
                var head = new byte[20];
                message.readBytes(head);
                String label = new String(head, StandardCharsets.US_ASCII).split(" ")[0];
                System.out.println("received " + reader + " " + label);
                if (taskSeconds > 0) {
                    stopping.await(taskSeconds, TimeUnit.SECONDS);
                    taskSeconds = 0;
                    System.out.println("worked " + reader);
                }
                message.acknowledge();
            }
        } catch (JMSException | InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }
}
