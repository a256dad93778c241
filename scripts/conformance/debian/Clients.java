import com.rabbitmq.client.ConnectionFactory;
import java.io.FileInputStream;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import javax.jms.Session;
import javax.jms.TextMessage;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;
import org.apache.activemq.ActiveMQConnectionFactory;

/** Arguments: CLIENT [VARIANT]. conformance_test.go describes the environment and the output. */
public class Clients {
    static final String HOST = System.getenv("HOST"), PORT = System.getenv("PORT"), LOGIN = System.getenv("LOGIN"),
        SECRET = System.getenv("SECRET"), NAME = System.getenv("NAME"), BODY = System.getenv("BODY");

    public static void main(String[] args) {
        try {
            trust(System.getenv("CA"));
            System.out.println(args[0].equals("activemq") ? activemq(args[1]) : rabbitmq());
        } catch (Exception e) {
            e.printStackTrace();
            System.exit(1);
        }
    }

    static void trust(String file) throws Exception {
        var store = KeyStore.getInstance("PKCS12");
        store.load(null, null);
        try (var in = new FileInputStream(file)) {
            store.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(in));
        }
        var managers = TrustManagerFactory.getInstance("PKIX");
        managers.init(store);
        var context = SSLContext.getInstance("TLS");
        context.init(null, managers.getTrustManagers(), null);
        SSLContext.setDefault(context);
    }

    static String activemq(String version) throws Exception {
        var factory = new ActiveMQConnectionFactory("ssl://" + HOST + ":" + PORT + "?wireFormat.version=" + version);
        var connection = factory.createConnection(LOGIN, SECRET);
        connection.start();
        var session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
        var queue = session.createQueue(NAME);
        session.createProducer(queue).send(session.createTextMessage(BODY));
        var message = (TextMessage) session.createConsumer(queue).receive(60_000);
        connection.close();
        return message.getText();
    }

    static String rabbitmq() throws Exception {
        var factory = new ConnectionFactory();
        factory.setHost(HOST);
        factory.setPort(Integer.parseInt(PORT));
        factory.setUsername(LOGIN);
        factory.setPassword(SECRET);
        factory.useSslProtocol(SSLContext.getDefault());
        try (var connection = factory.newConnection()) {
            var channel = connection.createChannel();
            channel.confirmSelect();
            channel.queueDeclare(NAME, true, false, false, null);
            channel.basicPublish("", NAME, null, BODY.getBytes());
            channel.waitForConfirmsOrDie();
            return new String(channel.basicGet(NAME, true).getBody());
        }
    }
}
