package bench

// shardingTables are the figures of BenchmarkSharding in apptest.
func shardingTables() []table {
	cost := func(what, workload string, target float64) row {
		plain := func(all figures) string { return " of " + all.text(workload, "plain") + " µs" }
		return row{what: what, unit: "x", target: target, floor: 2 * target, limit: true, value: ratio(workload, "sharded", workload, "plain"), remark: plain}
	}
	return []table{{"Against a plain collection", []row{
		cost("Lookup", "lookup", 1.15),
		cost("Insert", "insert", 1.15),
		cost("Group", "group", 1.3),
		cost("Join across shards", "join", 2),
		cost("Insert under a live total", "live", 1.5),
		cost("Insert with a unique key", "unique", 2.5),
	}}}
}
