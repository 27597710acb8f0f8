package bench

// capacityTables are the figures of BenchmarkCapacity and BenchmarkSetMove in apptest.
func capacityTables() []table {
	share := func(what, layout, oneSet, figure, unit string, target, floor float64) row {
		whole := func(all figures) string { return " of " + all.text(oneSet, figure) + " " + unit }
		return row{what: what, unit: "x", target: target, floor: floor, limit: true, value: ratio(layout, figure, oneSet, figure), remark: whole}
	}
	return []table{{"The busiest machine, against one set", []row{
		share("Bytes stored, 4 sets of one", "4x1", "1x1", "mib", "MiB", 0.28, 0.33),
		share("Processor time, the same, clients route", "4x1", "1x1", "seconds", "s", 0.30, 0.40),
		share("The same, requests sent anywhere", "4x1-anywhere", "1x1", "seconds", "s", 0.55, 0.70),
		share("Bytes stored, 2 sets of three", "2x3", "1x3", "mib", "MiB", 0.55, 0.65),
		share("Processor time, the same, clients route", "2x3", "1x3", "seconds", "s", 0.55, 0.65),
		share("Processor time of one set, against the version before sets", "version-now", "version-before", "seconds", "s", 1.03, 1.03),
	}}, {"A move of 1 GiB", []row{
		atMost("Longest wait of a write", "ms", 1000, "set-move", "pauseMs"),
		untargeted("Duration", "s", "set-move", "seconds"),
	}}}
}
