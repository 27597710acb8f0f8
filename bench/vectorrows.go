package bench

// vectorTables are the figures of bench/peers/vectors.sh.
func vectorTables() (tables []table) {
	for _, dimension := range []string{"128", "768"} {
		ours, peer := "selvedge-vectors-"+dimension, "postgres-vectors-"+dimension
		both := func(what, unit, figure string) row {
			r := untargeted(what, unit, ours, figure)
			r.remark = func(all figures) string { return "; pgvector " + all.text(peer, figure) }
			return r
		}
		tables = append(tables, table{dimension + " dimensions", []row{
			{what: "Searches, against pgvector", unit: "x", target: 2, floor: 1, value: ratio(ours, "per_second", peer, "per_second")},
			{what: "Speed of the build, against pgvector", unit: "x", target: 5, floor: 2, value: ratio(peer, "build_seconds", ours, "build_seconds")},
			both("Searches", "/s", "per_second"),
			both("Processor time of the server for a search", "µs", "server_cpu_us"),
			both("Recall at 10", "%", "recall_percent"),
			both("`nProbe`; `ef_search`", "", "effort"),
			both("Build", "s", "build_seconds"),
			both("Processor time of the build", "s", "build_cpu_seconds"),
		}})
	}
	return tables
}
