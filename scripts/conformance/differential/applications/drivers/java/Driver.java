import java.io.*;
import java.net.*;
import java.util.*;

/** The driver of the Java client. ../../doc.go describes the protocol. */
public class Driver {
    public static void main(String[] args) throws IOException {
        var listener = new ServerSocket(Integer.parseInt(args[0]), 0, InetAddress.getLoopbackAddress());
        while (true) {
            Socket socket = listener.accept();
            new Thread(() -> serve(socket)).start();
        }
    }

    static void serve(Socket socket) {
        try (socket;
                var in = new BufferedReader(new InputStreamReader(socket.getInputStream()));
                var clients = new Clients(in.readLine())) {
            var verbs = new Verbs(clients);
            for (String line = in.readLine(); line != null; line = in.readLine()) {
                List<String> words = List.of(line.split("\t", -1));
                var answer = new StringJoiner("\t", "", "\n");
                try {
                    verbs.run(words.get(1), words.subList(2, words.size())).forEach(word -> answer.add("" + word));
                } catch (Exception e) {
                    answer.add(Results.error(e));
                }
                socket.getOutputStream().write(answer.toString().getBytes());
            }
        } catch (Exception e) {
            e.printStackTrace();
        }
    }
}
