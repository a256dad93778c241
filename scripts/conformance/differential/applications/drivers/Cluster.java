import java.io.*;
import java.net.*;
import java.util.*;
import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import kafka.tools.StorageTool;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Utils;

/**
 * Runs several Kafka nodes in one JVM, where a restart is cheap. The arguments are a port, and the properties files of
 * the nodes from 0 on. A connection to the port can send "stop NODE" or "start NODE", and gets an empty line.
 */
public class Cluster {
    static KafkaRaftServer start(String file) throws IOException {
        var node = new KafkaRaftServer(KafkaConfig.fromProps(Utils.loadProps(file), false), Time.SYSTEM);
        node.startup();
        return node;
    }

    /** Has the controller elect new leaders now, as it would when the long session of a dead broker expires. */
    static void unregister(int node, String survivorFile) throws Exception {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", Utils.loadProps(survivorFile).get("listeners")))) {
            admin.unregisterBroker(node).all().get();
        }
    }

    public static void main(String[] args) throws Exception {
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        List<String> files = List.of(args).subList(1, args.length);
        List<KafkaRaftServer> nodes = new ArrayList<>();
        for (String file : files) {
            StorageTool.execute(new String[] {"format", "-t", "4L6g3nShT-eMCtK--X86sw", "-c", file}, System.out);
            nodes.add(start(file));
        }
        var listener = new ServerSocket(Integer.parseInt(args[0]), 0, InetAddress.getLoopbackAddress());
        while (true) {
            try (Socket socket = listener.accept()) {
                var in = new Scanner(socket.getInputStream());
                if (!in.hasNext()) continue;
                String verb = in.next();
                int node = in.nextInt();
                if (verb.equals("stop")) {
                    nodes.get(node).shutdown();
                    unregister(node, files.get(node == 1 ? 2 : 1));
                } else {
                    nodes.set(node, start(files.get(node)));
                }
                socket.getOutputStream().write('\n');
            }
        }
    }
}
