package bench

// textTables are the figures of bench/peers/text.sh, textinsert.sh and textmemory.sh.
func textTables() []table {
	compare := func(what, above, below, figure, unit string, target, floor float64) row {
		return row{what: what, unit: "x", target: target, floor: floor, value: ratio(above, figure, below, figure),
			remark: func(f figures) string {
				return "; " + f.text(above, figure) + " against " + f.text(below, figure) + " " + unit
			}}
	}
	var overWire, fromGo, inProcess, memory []row
	for _, kind := range []struct{ name, what string }{
		{"mixed", "One term and both of two, in turn"}, {"one", "One term"}, {"any", "Either of two terms"}, {"all", "Both of two terms"},
	} {
		overWire = append(overWire, compare(kind.what, "text-http-"+kind.name, "postgres-text-"+kind.name, "per_second", "/s", 10, 3))
		fromGo = append(fromGo, compare(kind.what, "selvedge-go-text-"+kind.name, "postgres-go-text-"+kind.name, "per_second", "/s", 10, 3))
		inProcess = append(inProcess, compare(kind.what, "text-"+kind.name, "sqlite-text-"+kind.name, "per_second", "/s", 10, 3))
	}
	for _, step := range []string{"import", "build", "search"} {
		name := "text-memory-" + step
		memory = append(memory, row{what: step, unit: "x", target: 1, limit: true, value: ratio(name, "peak_mib", name, "caches_mib"),
			remark: func(f figures) string {
				return " of " + f.text(name, "caches_mib") + " MiB; " + f.text(name, "seconds") + " s"
			}})
	}
	return []table{
		{"Top ten from the Go client, against PostgreSQL from pgx", fromGo},
		{"Top ten from wrk, against PostgreSQL from pgbench", append(overWire, untargeted("`RETURN 1`", "/s", "text-http-constant", "per_second"))},
		{"Top ten in process, against SQLite FTS5", inProcess},
		{"Indexing texts", []row{
			compare("Build time of PostgreSQL, against Selvedge", "postgres-text-build", "text-build", "seconds", "s", 5, 2),
			compare("Build time of SQLite, against Selvedge", "sqlite-text-build", "text-build", "seconds", "s", 5, 2),
			compare("Durable inserts with the index, against without", "text-insert-indexed", "text-insert-plain", "per_second", "/s", 0.7, 0.5),
		}},
		{"Peak memory at ten times the texts, against the caches", memory},
	}
}
