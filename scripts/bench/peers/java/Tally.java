import java.util.TreeMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.LongStream;

/** The counts, the latencies and the first failure of one keyed load. All its threads share it. */
class Tally {
    final AtomicLong sent = new AtomicLong(), acknowledged = new AtomicLong(), commits = new AtomicLong();
    /** The records that were consumed: those that this load sent, and those that the topic held before. */
    final AtomicLong arrived = new AtomicLong(), backlogRead = new AtomicLong();
    final Latencies publish = new Latencies(), endToEnd = new Latencies(), commit = new Latencies();

    private final AtomicReference<Exception> failure = new AtomicReference<>();
    private final long origin = System.nanoTime();
    private volatile long timedFrom = Long.MAX_VALUE, timedTo = Long.MAX_VALUE;

    /** Returns the nanoseconds since the load was created. All times of a load use this clock. */
    long now() {
        return System.nanoTime() - origin;
    }

    void begin() {
        timedFrom = now();
    }

    /** Ends the timed part and returns its length in seconds. */
    double finish() {
        timedTo = now();
        return (timedTo - timedFrom) / 1e9;
    }

    boolean afterFinish(long time) {
        return time >= timedTo;
    }

    long consumed() {
        return arrived.get() + backlogRead.get();
    }

    boolean complete() {
        return acknowledged.get() == sent.get() && arrived.get() == sent.get();
    }

    void fail(Exception e) {
        failure.compareAndSet(null, e);
    }

    void throwFailure() throws Exception {
        if (failure.get() != null) {
            throw failure.get();
        }
    }

    /** Starts a thread whose exception fails the load. */
    Thread spawn(Runnable work) {
        var thread = new Thread(work);
        thread.setUncaughtExceptionHandler((t, e) -> fail(new Exception(e)));
        thread.start();
        return thread;
    }

    @Override
    public String toString() {
        return sent + " records sent, " + acknowledged + " acknowledged, " + arrived + " arrived";
    }

    /** The latencies of the records that were due in the timed part, however late they completed. */
    class Latencies {
        private final LongStream.Builder nanos = LongStream.builder();
        private final TreeMap<Long, Long> maxMsBySecond = new TreeMap<>();

        synchronized void add(long due) {
            if (due >= timedFrom && due < timedTo) {
                long took = now() - due;
                nanos.add(took);
                maxMsBySecond.merge((due - timedFrom) / 1_000_000_000, took / 1_000_000, Math::max);
            }
        }

        /** Counts what completes in the timed part instead. It is for commits, for which the load does not wait. */
        synchronized void addIfEndsNow(long began) {
            long now = now();
            if (now >= timedFrom && now < timedTo) {
                nanos.add(now - began);
            }
        }

        /** Returns percentiles and maxima in milliseconds. It can be called once. */
        synchronized String json() {
            long[] sorted = nanos.build().sorted().toArray();
            int last = sorted.length - 1;
            if (last < 0) {
                return "{}";
            }
            return String.format("{\"p50\":%f,\"p99\":%f,\"p999\":%f,\"max\":%f,\"maxBySecond\":%s}",
                    sorted[last / 2] / 1e6, sorted[(int) (last * 0.99)] / 1e6, sorted[(int) (last * 0.999)] / 1e6,
                    sorted[last] / 1e6, maxMsBySecond.values());
        }
    }
}
