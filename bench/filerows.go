package bench

// fileRows are the figures of bench/peers/files.sh.
func fileRows() []row {
	atMost := func(what, unit, workload, figure string, limit float64) row {
		r := untargeted(what, unit, workload, figure)
		r.target, r.limit = limit, true
		return r
	}
	const rate = "mib_per_second"
	return []row{
		atMost("Memory that the first file adds at a new location", "MiB", "file-first", "sender_mib", 64),
		atMost("The same at the other location", "MiB", "file-first", "receiver_mib", 64),
		atMost("Memory that a later file adds", "MiB", "file-upload", "sender_mib", 64),
		atMost("The same at the other location", "MiB", "file-upload", "receiver_mib", 64),
		untargeted("Time until both locations have the file", "s", "file-upload", "seconds"),
		untargeted("Delay that it adds to other writes, median", "ms", "file-upload", "p50_ms"),
		atMost("The same, 99th percentile", "ms", "file-upload", "p99_ms", 100),
		atMost("The same, maximum", "ms", "file-upload", "max_ms", 100),
		untargeted("That maximum without an upload, while `dd` writes the file to the same disk", "ms", "file-disk", "max_ms"),
		{what: "Download, against nginx", unit: "x", target: 0.5, floor: 0.25, value: ratio("file-download", rate, "nginx-download", rate),
			remark: func(f figures) string {
				return "; " + f.text("file-download", rate) + " against " + f.text("nginx-download", rate) + " MiB/s"
			}},
		atMost("Draining 10,000 queued writes at a round trip of 100 ms", "s", "offline-drain", "seconds", 10),
		atMost("The same over four shards", "s", "offline-drain-shards", "seconds", 10),
	}
}
