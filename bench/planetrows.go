package bench

// planetRows are those of planets with many locations.
func planetRows() []row {
	most := func(what, unit string, target float64, workload, name string) row {
		return row{what: what, unit: unit, target: target, limit: true, value: one(workload, name)}
	}
	return []row{
		most("300 locations: metadata of a lone entry", "bytes", 64, "trees", "metadata_bytes"),
		most("Copies that an origin sends", "copies", 4, "trees", "copies"),
		most("Busiest relay against the mean", "x", 2, "trees", "busiest_over_mean"),
		most("Extra delay, p99", "ms", 25, "trees", "extra_p99_ms"),
		most("Heartbeat traffic of the busiest location, with relayed progress reports", "KB/s", 20, "trees", "beats_kb_per_second"),
		most("Session token, at most", "bytes", 400, "trees", "token_bytes"),
		most("200 locations in one process: all ready", "s", 30, "many-locations", "ready_seconds"),
		most("Memory at its peak", "MiB", 4096, "many-locations", "peak_mib"),
		most("Processor while idle", "cores", 0.5, "many-locations", "idle_cores"),
		{what: "Writes that become durable everywhere", unit: "/s", target: 100, value: one("many-locations", "writes_per_second")},
		{what: "Simulator with 200 locations and no faults against real time", unit: "x", target: 1, value: one("simulator", "virtual_over_real_without_faults")},
		{what: "Simulator with 200 locations and all faults against real time", unit: "x", target: 1, value: one("simulator", "virtual_over_real")},
		most("From the start of a location to its first read and write, 1 GiB", "s", 10, "born", "first_write_seconds"),
	}
}
