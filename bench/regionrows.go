package bench

// regionWorkloads measure the cost of data residency. A region stores the rows that only certain locations, its members, may hold. Any other
// location is an outsider: it may forward requests, but should pay nothing for the region's writes. One person's rows (a data subject) can
// move to another region or be erased. A receipt collects the confirmations of an erasure.
func regionWorkloads() []Workload {
	workload := func(name, short, flags string, locations int, measure regionMeasurement) Workload {
		return Workload{name, short, flags, withRegions(name, locations, measure)}
	}
	return []Workload{
		workload("region-outsider", "bytes and processor time of a location outside a region, at rest and under the region's load", "--locations 2 --warmup 15s", 1, regionOutsider),
		workload("region-writes", "durable inserts into a region and into a fabric without regions", "--locations 1", 1, regionWrites),
		workload("region-scale", "writes that all members apply, in one fabric and in regions of five locations", "--locations 200 --wan real --writers 1000 --warmup 15s", regionSize, regionScale),
		workload("region-forward", "time of a forwarded read and of an aggregate over regions, beyond the round trip", "--wan 50", 2, regionForward),
		workload("region-move", "time to move a data subject of 100 documents to another region", "--locations 6 --wan real", 2, regionMove),
		workload("region-receipt", "time until the receipt of an immediate erasure is complete", "--locations 2 --documents 1650000", 1, regionReceipt),
	}
}

// regionRows are the lines of the report for bench/regions.sh. target is the goal, floor is the worst acceptable value, and limit means that
// lower is better.
func regionRows() []row {
	ratioWithin := func(workload, name, denominator string) func(figures) (float64, float64, bool) {
		return ratio(workload, name, workload, denominator)
	}
	return []row{
		{what: "Bytes at an outsider, region under load against idle", unit: "x", target: 1.05, floor: 1.1, limit: true, value: ratioWithin("region-outsider", "loaded_bytes", "idle_bytes")},
		{what: "Processor time at an outsider, likewise", unit: "x", target: 1.05, floor: 1.1, limit: true, value: ratioWithin("region-outsider", "loaded_cpu_ms", "idle_cpu_ms")},
		{what: "Regional against plain inserts, in process", unit: "x", target: 0.9, floor: 0.8, value: ratioWithin("region-writes", "regional_per_second", "plain_per_second")},
		{what: "Regional against plain inserts, over HTTP", unit: "x", target: 0.9, floor: 0.8, value: ratioWithin("region-writes", "regional_http_per_second", "plain_http_per_second")},
		{what: "200 locations: writes in 40 regions against one fabric", unit: "x", target: 20, value: ratioWithin("region-scale", "regions_per_second", "fabric_per_second")},
		untargeted("Writes in one fabric", "/s", "region-scale", "fabric_per_second"),
		untargeted("Writes in 40 regions", "/s", "region-scale", "regions_per_second"),
		untargeted("Processor time of a write in one fabric", "ms", "region-scale", "fabric_cpu_ms_per_write"),
		untargeted("Processor time of a write in a region", "ms", "region-scale", "regions_cpu_ms_per_write"),
		untargeted("Processor while idle, one fabric", "cores", "region-scale", "fabric_idle_cores"),
		untargeted("Processor while idle, with 40 regions", "cores", "region-scale", "regions_idle_cores"),
		{what: "Forwarded read beyond the round trip, p50", unit: "ms", target: 5, limit: true, value: one("region-forward", "read_over_round_trip_ms")},
		{what: "Aggregate over two regions beyond the round trip, p50", unit: "ms", target: 5, limit: true, value: one("region-forward", "aggregate_over_round_trip_ms")},
		untargeted("Bytes at an outsider for 10 groups of 1,000 rows in all", "bytes", "region-outsider", "aggregate_1000_bytes"),
		untargeted("Bytes at an outsider for 10 groups of 10,000 rows in all", "bytes", "region-outsider", "aggregate_10000_bytes"),
		{what: "Move of 100 documents", unit: "s", target: 5, limit: true, value: one("region-move", "seconds")},
		{what: "Receipt with `--now`, region of 1 GiB", unit: "s", target: 120, limit: true, value: one("region-receipt", "seconds")},
		{what: "Inserts without regions against the previous release", unit: "x", value: ratio("insert", "per_second", "baseline-insert", "per_second")},
		{what: "Reads without regions against the previous release", unit: "x", value: ratio("read", "per_second", "baseline-read", "per_second")},
	}
}
