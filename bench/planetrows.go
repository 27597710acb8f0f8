package bench

// planetRows are the table rows of the benchmark with many locations, `bench/run.sh planet`.
// An entry is one commit in the replication log. Its origin, the location that wrote it, sends it to the others over a tree of relays.
// The extra delay is the replication latency minus the one-way network delay between the two locations.
//
// The arguments of atMost are a label, a unit, the upper limit to meet, and the workload and metric that supply the measurement. An
// untargeted row only reports its measurement. In the struct literals, target is a lower limit.
func planetRows() []row {
	return []row{
		atMost("300 locations: metadata of a lone entry", "bytes", 64, "trees", "metadata_bytes"),
		atMost("Copies that an origin sends", "copies", 4, "trees", "copies"),
		atMost("Busiest relay against the mean", "x", 2, "trees", "busiest_over_mean"),
		atMost("Extra delay, p99", "ms", 25, "trees", "extra_p99_ms"),
		untargeted("Extra delay after 20 locations are lost, p99", "ms", "trees", "extra_after_loss_p99_ms"),
		atMost("Heartbeat traffic of the busiest location, with relayed progress reports", "KB/s", 20, "trees", "beats_kb_per_second"),
		atMost("Session token, at most", "bytes", 400, "trees", "token_bytes"),
		atMost("200 locations in one process: all ready", "s", 30, "many-locations", "ready_seconds"),
		atMost("Memory at its peak", "MiB", 4096, "many-locations", "peak_mib"),
		atMost("Processor while idle", "cores", 0.5, "many-locations", "idle_cores"),
		{what: "Writes that become durable everywhere", unit: "/s", target: 100, value: one("many-locations", "writes_per_second")},
		untargeted("Time until a write is durable everywhere, p50", "ms", "many-locations", "everywhere_p50_ms"),
		untargeted("Time until a write is durable everywhere, p99", "ms", "many-locations", "everywhere_p99_ms"),
		{what: "Simulator with 200 locations and no faults against real time", unit: "x", target: 1, value: one("simulator", "virtual_over_real_without_faults")},
		{what: "Simulator with 200 locations and all faults against real time", unit: "x", target: 1, value: one("simulator", "virtual_over_real")},
		atMost("From the start of a location to its first read and write, 1 GiB", "s", 10, "born", "first_write_seconds"),
	}
}
