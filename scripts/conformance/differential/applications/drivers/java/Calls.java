import java.lang.invoke.MethodType;
import java.lang.reflect.*;
import java.util.*;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.*;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ShareConsumer;
import org.apache.kafka.clients.producer.Producer;

/** Chooses and calls overloads by reflection, and remembers which ones it has called. */
class Calls {
    private static final List<Class<?>> APIS =
            List.of(Producer.class, Consumer.class, ShareConsumer.class, Admin.class);
    private static final List<String> PACKAGES = Stream.concat(
            Stream.of("clients.admin", "clients.consumer", "clients.producer", "common", "common.acl", "common.config",
                    "common.quota", "common.resource").map(name -> "org.apache.kafka." + name),
            Stream.of("java.util", "java.util.regex")).toList();
    private static final Set<Method> CALLED = ConcurrentHashMap.newKeySet();

    /** A fault of the scenario, which must not pass for an answer of the server. */
    static class Mistake extends RuntimeException {
        Mistake(String message) {
            super(message);
        }
    }

    record Callback(Queue<Object> calls) implements InvocationHandler {
        @Override
        public Object invoke(Object proxy, Method method, Object[] args) throws Exception {
            if (method.getDeclaringClass() == Object.class) return method.invoke(this, args);
            calls.add(Map.of(method.getName(), Results.tree(Arrays.asList(args))));
            return null;
        }
    }

    static List<String> uncalled() {
        return APIS.stream().flatMap(api -> Stream.of(api.getMethods())).filter(method -> !CALLED.contains(method))
                .map(method -> method.getDeclaringClass().getSimpleName() + "." + method.getName()
                        + Stream.of(method.getParameterTypes()).map(Class::getSimpleName)
                                .collect(Collectors.joining(", ", "(", ")")))
                .sorted().toList();
    }

    static Class<?> type(String name) {
        for (String prefix : PACKAGES) {
            try {
                return Class.forName(prefix + "." + name);
            } catch (ClassNotFoundException e) {
                // It may be in the next package.
            }
        }
        throw new Mistake("no class " + name);
    }

    /** Returns a nested class or a constant. */
    static Object member(Class<?> type, String name) throws Exception {
        for (Class<?> nested : type.getClasses()) {
            if (nested.getSimpleName().equals(name)) return nested;
        }
        return type.getField(name).get(null);
    }

    static Object construct(Class<?> type, List<Object> args) throws Exception {
        Constructor<?> constructor = choose(Stream.of(type.getConstructors()), type.getName(), args);
        return constructor.newInstance(convert(constructor, args));
    }

    static Object call(Object target, String name, List<Object> args) throws Exception {
        if (Character.isUpperCase(name.charAt(0))) return construct((Class<?>) member((Class<?>) target, name), args);
        // The classes of the JDK's collections are private, so their interfaces stand in for them too.
        Class<?> type = Stream.concat(APIS.stream(), Stream.of(List.class, Collection.class, Map.class))
                .filter(api -> api.isInstance(target)).findFirst()
                .orElse(target instanceof Class<?> named ? named : target.getClass());
        Method method = choose(Stream.of(type.getMethods()), name, args);
        CALLED.add(method);
        return method.invoke(target, convert(method, args));
    }

    private static <T extends Executable> T choose(Stream<T> all, String name, List<Object> args) {
        return all.filter(e -> e.getName().equals(name) && e.getParameterCount() == args.size())
                .filter(e -> IntStream.range(0, args.size()).allMatch(i -> fits(e.getParameterTypes()[i], args.get(i))))
                .min(Comparator.comparing(Executable::toString))
                .orElseThrow(() -> new Mistake("no overload of " + name + " takes " + args));
    }

    private static boolean fits(Class<?> type, Object arg) {
        if (arg == null) return !type.isPrimitive();
        if (arg instanceof Properties) return type == Properties.class;
        return MethodType.methodType(type).wrap().returnType().isInstance(convert(type, arg));
    }

    private static Object[] convert(Executable callee, List<Object> args) {
        return IntStream.range(0, args.size()).mapToObj(i -> convert(callee.getParameterTypes()[i], args.get(i)))
                .toArray();
    }

    private static Object convert(Class<?> type, Object arg) {
        if (arg instanceof Integer n && type == short.class) return n.shortValue();
        if (arg instanceof Integer n && type == long.class) return n.longValue();
        if (arg instanceof List<?> list && type == Set.class) return new LinkedHashSet<>(list);
        if (arg instanceof Callback callback && type.isInterface()) {
            return Proxy.newProxyInstance(Calls.class.getClassLoader(), new Class<?>[] {type}, callback);
        }
        return arg;
    }
}
