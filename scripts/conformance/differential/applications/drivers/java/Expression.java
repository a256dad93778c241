import java.time.Duration;
import java.util.*;
import java.util.regex.*;

/**
 * Evaluates a chain of Java calls, such as {@code r=a.createTopics([NewTopic('t', 1, 3)]).all()}.
 *
 * <p>The literals are 'text', 1, 1L, 1.0, 5s (a Duration), [a list or set], {key: value}, true, false and null. A
 * class's name calls its constructor, a function is a method of Clients, and "callback" implements any interface.
 */
class Expression {
    private static final Pattern TOKEN = Pattern.compile("'[^']*'|-?\\d+(\\.\\d+|[Ls])?|\\w+|\\S");

    private final LinkedList<String> tokens = new LinkedList<>();
    private final Map<String, Object> variables;
    private final Clients clients;

    Expression(String text, Map<String, Object> variables, Clients clients) {
        TOKEN.matcher(text).results().forEach(match -> tokens.add(match.group()));
        this.variables = variables;
        this.clients = clients;
    }

    /** Returns the value, or null after an assignment. */
    Object evaluate() throws Exception {
        if (tokens.indexOf("=") == 1) {
            String name = tokens.pop();
            expect("=");
            variables.put(name, evaluate());
            return null;
        }
        Object value = chain();
        if (!tokens.isEmpty()) throw new Calls.Mistake("unexpected " + tokens);
        return value;
    }

    private Object chain() throws Exception {
        Object value = operand();
        while (at(".")) {
            expect(".");
            String name = tokens.pop();
            value = at("(") ? Calls.call(value, name, list("(", ")")) : Calls.member((Class<?>) value, name);
        }
        return value;
    }

    private Object operand() throws Exception {
        if (at("[")) return list("[", "]");
        if (at("{")) {
            List<Object> items = list("{", "}");
            Map<Object, Object> map = new LinkedHashMap<>();
            for (int i = 0; i < items.size(); i += 2) map.put(items.get(i), items.get(i + 1));
            return map;
        }
        String token = tokens.pop();
        if (token.startsWith("'")) return token.substring(1, token.length() - 1);
        if (token.matches("-?\\d.*")) return number(token);
        if (Character.isUpperCase(token.charAt(0))) {
            return at("(") ? Calls.construct(Calls.type(token), list("(", ")")) : Calls.type(token);
        }
        if (at("(")) return Calls.call(clients, token, list("(", ")"));
        if (variables.containsKey(token)) return variables.get(token);
        return switch (token) {
            case "null" -> null;
            case "true", "false" -> Boolean.valueOf(token);
            case "callback" -> new Calls.Callback(clients.callbacks);
            default -> throw new Calls.Mistake("no variable " + token);
        };
    }

    private static Object number(String token) {
        if (token.endsWith("L")) return Long.valueOf(token.replace("L", ""));
        if (token.endsWith("s")) return Duration.parse("PT" + token);
        if (token.contains(".")) return Double.valueOf(token);
        return Integer.valueOf(token);
    }

    private List<Object> list(String open, String close) throws Exception {
        List<Object> items = new ArrayList<>();
        expect(open);
        while (!at(close)) {
            if (!items.isEmpty()) expect(open.equals("{") && items.size() % 2 == 1 ? ":" : ",");
            items.add(chain());
        }
        expect(close);
        return items;
    }

    private boolean at(String token) {
        return token.equals(tokens.peek());
    }

    private void expect(String token) {
        if (!at(token)) throw new Calls.Mistake("expected " + token + " before " + tokens);
        tokens.pop();
    }
}
