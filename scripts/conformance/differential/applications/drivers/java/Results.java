import java.lang.reflect.*;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.*;

/** Turns what a call returns into maps, lists and plain values. */
class Results {
    static String error(Throwable e) {
        if (e instanceof ExecutionException || e instanceof InvocationTargetException) return error(e.getCause());
        if (e instanceof Calls.Mistake || e instanceof ReflectiveOperationException) return "mistake " + e;
        System.err.println(e); // The wording is not compared, but helps to understand a difference.
        // Whether a commit wraps the error of a send depends on a race between the threads of the producer.
        if (e.getClass() == KafkaException.class && e.getCause() != null) return error(e.getCause());
        return "error " + e.getClass().getSimpleName();
    }

    static String record(ConsumerRecord<?, ?> r) {
        var headers = new StringJoiner(",");
        r.headers().forEach(header -> headers.add(header.key() + ":" + new String(header.value())));
        return r.partition() + "|" + r.offset() + "|" + r.timestamp() + "|" + Objects.toString(r.key(), "~") + "|"
                + Objects.toString(r.value(), "~") + "|" + headers;
    }

    static Object tree(Object value) {
        if (value == null || value instanceof Number || value instanceof Boolean) return value;
        if (value instanceof Throwable e) return error(e);
        if (value instanceof Future<?> f) return outcome(() -> f.get(Clients.PATIENCE.toSeconds(), TimeUnit.SECONDS));
        if (value instanceof Optional<?> o) return tree(o.orElse(null));
        if (value instanceof OptionalInt o) return o.isPresent() ? o.getAsInt() : null;
        if (value instanceof OptionalLong o) return o.isPresent() ? o.getAsLong() : null;
        if (value instanceof Object[] array) return tree(Arrays.asList(array));
        if (value instanceof Node node) return node.isEmpty() ? "nobody" : "broker";
        if (value instanceof Uuid id) return id.equals(Uuid.ZERO_UUID) ? "zero" : "id";
        if (value instanceof TopicIdPartition p) return p.topicPartition().toString();
        if (value instanceof ConsumerRecord<?, ?> r) {
            return record(r) + r.timestampType() + r.deliveryCount().map(n -> "|delivery " + n).orElse("");
        }
        if (value instanceof Map<?, ?> map) {
            Map<String, Object> entries = new TreeMap<>();
            map.forEach((key, item) -> entries.put("" + tree(key), tree(item)));
            return entries;
        }
        if (value instanceof Iterable<?> iterable) {
            List<Object> items = new ArrayList<>();
            iterable.forEach(item -> items.add(tree(item)));
            return items;
        }
        boolean named = value instanceof Enum || value instanceof TopicPartition;
        return named || !value.getClass().getName().startsWith("org.apache.kafka") ? value.toString() : getters(value);
    }

    private static Object getters(Object value) {
        Map<String, Object> fields = new TreeMap<>();
        for (Method method : value.getClass().getMethods()) {
            if (isGetter(method)) fields.put(method.getName(), outcome(() -> method.invoke(value)));
        }
        if (!value.getClass().getName().endsWith("Result")) return fields;
        // The methods all() and allTopicNames() of an admin call's result repeat what the others return.
        if (fields.size() > 1) fields.keySet().removeIf(name -> name.startsWith("all"));
        return fields.size() == 1 ? fields.values().iterator().next() : fields;
    }

    private static boolean isGetter(Method method) {
        if (Modifier.isStatic(method.getModifiers()) || method.getDeclaringClass() == Object.class) return false;
        return method.getParameterCount() == 0 && !method.getName().matches("hashCode|to[A-Z].*");
    }

    private static Object outcome(Callable<?> call) {
        try {
            return tree(call.call());
        } catch (Exception e) {
            return error(e);
        }
    }
}
