package bench

// computeRows are the report rows for functions and pipelines, from `bench/run.sh compute`. In a row, limit means that lower is
// better, and one(workload, metric) reads a single metric. Workloads named go-NAME are Go benchmarks.
func computeRows() []row {
	interferenceRow := func(what, phase string) row {
		return row{what: "Short calls beside a function " + what + ": p99, relative to none", unit: "x", target: 2, limit: true, value: one("functions-beside", "ratio_"+phase)}
	}
	events := func(what, benchmark string, target float64) row {
		return row{what: "Pipeline: " + what, unit: "events/s", target: target, value: one("go-"+benchmark, "events_per_second")}
	}
	return []row{
		{what: "Warm call of a small function in a child process", unit: "µs", target: 100, limit: true, value: one("go-Process", "us")},
		{what: "the same within the process", unit: "µs", target: 50, limit: true, value: one("go-WarmCall", "us")},
		untargeted("Call through `api`, in a transaction, p50", "ms", "functions", "p50_ms"),
		{what: "First call of a function that is not in memory, p50", unit: "ms", target: 5, limit: true, value: one("functions", "cold_p50_ms")},
		untargeted("Start of the child process", "ms", "functions", "process_start_ms"),
		{what: "100 functions in memory", unit: "MiB", target: 64, limit: true, value: one("functions", "warm_mib")},
		interferenceRow("that never ends", "loop"),
		interferenceRow("in one long operation", "native"),
		interferenceRow("that takes all memory", "bomb"),
		events("filter and projection", "Filter", 300_000),
		events("5-second windows grouped by 10,000 keys", "TumblingWindowOf10000Keys", 150_000),
		events("`EVERY a -> b WITHIN 5 sec` for each key", "Pattern", 100_000),
		untargeted("Pipeline: filter and projection, from stream to stream", "events/s", "pipelines", "events_per_second"),
		{what: "From an event to its committed result, idle, p99", unit: "ms", target: 5, limit: true, value: one("pipelines", "p99_ms_idle")},
		{what: "the same at half of the highest rate", unit: "ms", target: 50, limit: true, value: one("pipelines", "p99_ms_half")},
	}
}
