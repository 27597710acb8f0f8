import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.TableEnvironment;
import org.apache.flink.table.api.TablePipeline;
import org.apache.flink.table.api.TableDescriptor;
import org.apache.flink.table.api.TableResult;

/**
 * Runs jobs over the files of `selvedge bench event-files` in an embedded Flink, and prints a line of results for each.
 * usage: FlinkJobs WARM_UP_FOLDER FOLDER JOB...
 */
public class FlinkJobs {
    record Job(List<String> inputs, String query) {}

    static final String EVENT_TIME = ", `dateTime` BIGINT, ts AS TO_TIMESTAMP_LTZ(`dateTime`, 3), WATERMARK FOR ts AS ts";
    static final Map<String, String> COLUMNS = Map.of(
        "readings", "device STRING, v BIGINT",
        "persons", "id BIGINT, name STRING" + EVENT_TIME,
        "auctions", "id BIGINT, seller BIGINT, category BIGINT, expires BIGINT" + EVENT_TIME,
        "bids", "auction BIGINT, bidder BIGINT, price BIGINT, extra STRING" + EVENT_TIME);

    static final Map<String, Job> JOBS = Map.of(
        "keyed", new Job(List.of("readings"), "SELECT device, COUNT(*), SUM(v) FROM readings GROUP BY device"),
        "q0", new Job(List.of("bids"), "SELECT auction, bidder, price, `dateTime`, extra FROM bids"),
        "q4", new Job(List.of("auctions", "bids"), """
            WITH winning AS (
              SELECT category, MAX(price) AS price FROM auctions a JOIN bids b
              ON id = auction AND b.`dateTime` >= a.`dateTime` AND b.`dateTime` < expires GROUP BY id, category)
            SELECT category, AVG(price) FROM winning GROUP BY category"""),
        "q5", new Job(List.of("bids"), """
            WITH counts AS (
              SELECT window_start, window_end, auction, COUNT(*) AS n
              FROM HOP(TABLE bids, DESCRIPTOR(ts), INTERVAL '2' SECOND, INTERVAL '10' SECOND) GROUP BY window_start, window_end, auction),
            highest AS (SELECT window_start, window_end, MAX(n) AS n FROM counts GROUP BY window_start, window_end)
            SELECT c.window_end, auction, c.n FROM counts c JOIN highest h
            ON c.window_start = h.window_start AND c.window_end = h.window_end AND c.n = h.n"""),
        "q7", new Job(List.of("bids"), """
            WITH highest AS (
              SELECT window_time, MAX(price) AS price
              FROM TUMBLE(TABLE bids, DESCRIPTOR(ts), INTERVAL '10' SECOND) GROUP BY window_start, window_end, window_time)
            SELECT auction, bidder, b.price, `dateTime` FROM bids b JOIN highest h
            ON b.price = h.price AND ts > window_time - INTERVAL '10' SECOND AND ts <= window_time"""),
        "q8", new Job(List.of("persons", "auctions"), """
            WITH registered AS (
              SELECT window_start, window_end, id, name
              FROM TUMBLE(TABLE persons, DESCRIPTOR(ts), INTERVAL '10' SECOND) GROUP BY window_start, window_end, id, name),
            sellers AS (
              SELECT window_start, window_end, seller
              FROM TUMBLE(TABLE auctions, DESCRIPTOR(ts), INTERVAL '10' SECOND) GROUP BY window_start, window_end, seller)
            SELECT id, name, r.window_start FROM registered r JOIN sellers s
            ON id = seller AND r.window_start = s.window_start AND r.window_end = s.window_end"""));

    static Configuration configuration(Path folder) {
        Configuration c = Configuration.fromMap(Map.of(
            "parallelism.default", "1",
            "pipeline.object-reuse", "true",
            "state.backend.type", "rocksdb",
            "taskmanager.memory.managed.size", "512m",
            "execution.checkpointing.interval", "10s",
            "execution.checkpointing.incremental", "true",
            "restart-strategy.type", "none",
            "table.exec.mini-batch.enabled", "true",
            "table.exec.mini-batch.allow-latency", "1s",
            "table.exec.mini-batch.size", "5000"));
        c.setString("execution.checkpointing.dir", folder.resolve("checkpoints").toUri().toString());
        for (String key : List.of("rest.bind-address", "jobmanager.bind-host", "taskmanager.bind-host")) {
            c.setString(key, "127.0.0.1");
        }
        return c;
    }

    static double processorSeconds() {
        return ProcessHandle.current().info().totalCpuDuration().orElseThrow().toMillis() / 1000.0;
    }

    /** Returns the processor seconds of a job, without its planning and the start of the cluster. */
    static double run(Job job, Path folder) throws Exception {
        TableEnvironment tables = TableEnvironment.create(configuration(folder));
        for (String input : job.inputs()) {
            tables.executeSql("CREATE TABLE %s (%s) WITH ('connector' = 'filesystem', 'format' = 'json', 'path' = '%s')"
                .formatted(input, COLUMNS.get(input), folder.resolve(input + ".jsonl").toString().replace("'", "''")));
        }
        TablePipeline pipeline = tables.sqlQuery(job.query()).insertInto(TableDescriptor.forConnector("blackhole").build());
        TableResult running = pipeline.execute();
        double before = processorSeconds();
        running.await();
        return processorSeconds() - before;
    }

    public static void main(String[] args) throws Exception {
        Path warmUp = Path.of(args[0]), folder = Path.of(args[1]);
        for (String name : Arrays.copyOfRange(args, 2, args.length)) {
            Job job = JOBS.get(name);
            long events = 0;
            for (String input : job.inputs()) {
                try (var lines = Files.lines(folder.resolve(input + ".jsonl"))) {
                    events += lines.count();
                }
            }
            run(job, warmUp);
            double seconds = run(job, folder);
            System.out.printf(Locale.ROOT, "{\"name\":\"flink-%s\",\"figures\":{\"events_per_core_second\":%.0f,\"cpu_seconds\":%.2f}}%n",
                name, events / seconds, seconds);
        }
        System.exit(0);
    }
}
