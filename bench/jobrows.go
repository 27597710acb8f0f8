package bench

// jobTables are the figures of bench/peers/jobs.sh and lifecycle.sh.
func jobTables() []table {
	cost := func(what, job string, target float64) row {
		return row{what: what, unit: "x", target: target, limit: true, value: ratio("job-"+job, "cpu_s", "postgres-job-"+job, "cpu_s"),
			remark: func(f figures) string { return " of " + f.text("postgres-job-"+job, "cpu_s") + " s" }}
	}
	var stalls, steps []row
	for _, job := range []string{"import", "sort", "group", "index", "update", "unique", "reference"} {
		stalls = append(stalls, row{what: job, unit: "x", target: 3, floor: 10, limit: true, value: ratio("job-"+job, "p99_ms", "job-idle", "p99_ms"),
			remark: func(f figures) string { return " of " + f.text("job-idle", "p99_ms") + " ms" }})
	}
	for _, job := range []string{"idle", "import", "index", "unique", "sort", "update", "backup", "restore", "truncate", "drop"} {
		name := "lifecycle-" + job
		steps = append(steps, row{what: job, unit: "MiB", target: 1024, floor: 1024, limit: true, value: one(name, "peak_mib"), remark: func(f figures) string {
			return "; " + f.text(name, "seconds") + " s; processor " + f.text(name, "cpu_s") + " s; p99 " + f.text(name, "p99_ms") + " ms"
		}})
	}
	return []table{
		{"Processor time against PostgreSQL", []row{
			cost("Index build", "index", 1.5),
			cost("Declaring a unique key", "unique", 3),
			cost("Declaring a reference", "reference", 3),
			cost("Spilled sort", "sort", 1),
			cost("Spilled group", "group", 1),
			cost("Update of all rows", "update", 1.5),
		}},
		{"p99 of a write to another collection, against idle", stalls},
		{"From import to drop at two locations", steps},
	}
}
