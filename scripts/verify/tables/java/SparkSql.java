import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Collectors;
import org.apache.iceberg.RewriteFiles;
import org.apache.iceberg.Snapshot;
import org.apache.iceberg.Table;
import org.apache.iceberg.spark.Spark3Util;
import org.apache.spark.api.java.function.VoidFunction2;
import org.apache.spark.sql.Dataset;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.streaming.StreamingQuery;

/**
 * Runs each line of its input as a statement in a local Spark. It answers each with one line, which is a JSON array of
 * the rows, or "ERROR" and the exception. The lines "STREAM TABLE OPTION..." and "REWRITE TABLE" do what SQL cannot.
 */
public final class SparkSql {
    public static void main(String[] args) {
        SparkSession spark = SparkSession.builder().master("local[1]")
            .config("spark.driver.bindAddress", "127.0.0.1")
            .config("spark.driver.host", "127.0.0.1")
            .config("spark.ui.enabled", false)
            .config("spark.log.level", "WARN")
            .config("spark.sql.extensions", "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions")
            .config("spark.sql.parquet.outputTimestampType", "TIMESTAMP_MICROS")
            .config("spark.sql.session.timeZone", "UTC")
            .config("spark.sql.shuffle.partitions", 1)
            .getOrCreate();
        Scanner statements = new Scanner(System.in, StandardCharsets.UTF_8);
        while (statements.hasNextLine()) {
            System.out.println(answer(spark, statements.nextLine()));
        }
        spark.stop();
    }

    private static String answer(SparkSession spark, String statement) {
        try {
            List<String> words = List.of(statement.split(" "));
            return switch (words.get(0)) {
                case "STREAM" -> stream(spark, words.get(1), words.subList(2, words.size()));
                case "REWRITE" -> validateRewrite(Spark3Util.loadIcebergTable(spark, words.get(1)));
                default -> spark.sql(statement).collectAsList().stream().map(Row::json)
                    .collect(Collectors.joining(",", "[", "]"));
            };
        } catch (Exception e) {
            e.printStackTrace();
            return "ERROR " + e.toString().replace('\n', ' ');
        }
    }

    /** Counts the rows of a streaming read from the table's first snapshot on, with each option set to true. */
    private static String stream(SparkSession spark, String table, List<String> options) throws Exception {
        AtomicLong rows = new AtomicLong();
        VoidFunction2<Dataset<Row>, Long> count = (batch, id) -> rows.addAndGet(batch.collectAsList().size());
        StreamingQuery query = spark.readStream()
            .options(options.stream().collect(Collectors.toMap(option -> option, option -> "true"))).table(table)
            .writeStream().option("checkpointLocation", Files.createTempDirectory("stream").toString())
            .foreachBatch(count).start();
        try {
            query.processAllAvailable();
        } finally {
            query.stop();
        }
        return "[{\"rows\":" + rows + "}]";
    }

    /** Validates a rewrite of all data files that began before the table's last commit. It commits nothing. */
    private static String validateRewrite(Table table) throws Exception {
        Snapshot start = table.snapshot(table.currentSnapshot().parentId());
        RewriteFiles rewrite = table.newRewrite().validateFromSnapshot(start.snapshotId())
            .dataSequenceNumber(start.sequenceNumber());
        try (var tasks = table.newScan().useSnapshot(start.snapshotId()).planFiles()) {
            tasks.forEach(task -> rewrite.deleteFile(task.file()));
        }
        rewrite.apply();
        return "[]";
    }
}
