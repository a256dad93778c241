import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Arrays;

/** Runs tools in one JVM, so that the client stays warm. An input line is a class and its arguments. */
public class Tools {
    static final BufferedReader INPUT = new BufferedReader(new InputStreamReader(System.in));

    public static void main(String[] unused) throws Exception {
        for (String line; (line = INPUT.readLine()) != null; ) {
            String[] words = line.split("\t");
            Object args = Arrays.copyOfRange(words, 1, words.length);
            try {
                Class.forName(words[0]).getMethod("main", String[].class).invoke(null, args);
            } catch (ReflectiveOperationException e) {
                e.printStackTrace();
                System.exit(1); // the tool may have left threads behind
            }
            System.out.println("END");
        }
    }
}
