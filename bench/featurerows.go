package bench

// This file lists what the benchmark report shows for individual features. A benchmark run executes named workloads, and each of
// them yields named metrics. For example,
//
// 	atMost("the same, p99", "ms", 5, "subscribe", "p99_ms")
//
// is a table row that shows the metric p99_ms of the workload subscribe, with a target of at most 5 ms. "The same" in a label continues
// the rows above. In a row literal, the target is a minimum unless limit is set; one(workload, metric) takes the median of the runs, and
// ratio divides two medians. Workloads named go-NAME are Go benchmarks, whose output bench/parts.sh converts.

func streamRows() []row {
	return []row{
		{what: "Single messages over 16 WebSockets, 1,024 in flight", unit: "/s", target: 40_000, value: one("publish-ahead", "per_second")},
		{what: "the same over 64 WebSockets, one in flight on each", unit: "/s", target: 40_000, value: one("publish-single", "per_second")},
		atMost("Publisher to reader at one location, at 20,000/s, p50", "ms", 1, "subscribe", "p50_ms"),
		atMost("the same, p99", "ms", 5, "subscribe", "p99_ms"),
		atMost("Publisher to reader at another location, p50 over the one-way delay", "ms", 2, "subscribe-wan", "syd_over_one_way_p50_ms"),
		atMost("Memory of 10,000 WebSockets that read one stream", "MiB", 500, "subscribers", "resident_mib"),
		atMost("the same after a message", "MiB", 500, "subscribers", "resident_after_a_message_mib"),
		atMost("Memory of 100,000 idle streams", "MiB", 100, "idle-streams", "memory_mib"),
		untargeted("Processor time of a write without live queries", "µs", "live-queries", "cpu_us_per_write_without"),
		atMost("Processor time added to a write that affects one of 10,000 live queries", "µs", 50, "live-queries", "cpu_us_added"),
	}
}

// applicationRows measure the deployment of an application, the authorisation of its users, and calls of its server-side functions.
func applicationRows() []row {
	return []row{
		atMost("`selvedge apply` of over 50 objects without changes, with ten bundles", "ms", 500, "go-UnchangedApply", "ms"),
		atMost("From saving a function under `dev --app` to its answer", "ms", 1000, "go-SaveToAnswer", "ms"),
		atMost("300 functions that import zod: from saving one to its answer", "ms", 1000, "go-ManyFunctions/save", "ms"),
		atMost("300 functions that import zod: `selvedge apply` without changes", "ms", 1000, "go-ManyFunctions/unchanged", "ms"),
		atMost("300 functions that import zod: the first call of one", "ms", 30, "go-ManyFunctions/cold", "ms"),
		// The token is a JWT from an external identity provider.
		atMost("Check of a cached provider token", "µs", 5, "go-CachedToken", "us"),
		// Memberships are what an access rule looks up about the caller, such as the caller's teams.
		untargeted("A caller's 10 of a million memberships, cached", "µs", "go-MillionMemberships/cached/10", "us"),
		untargeted("the same after a change", "µs", "go-MillionMemberships/changed/10", "us"),
		untargeted("Warm call of a function", "µs", "go-WarmCall", "us"),
		untargeted("Cold start of a function", "ms", "go-ColdStart", "ms"),
		untargeted("the same with the first use of `URL`", "ms", "go-FirstUse/URL", "ms"),
		untargeted("the same with `crypto`", "ms", "go-FirstUse/crypto", "ms"),
		untargeted("the same with `Response`", "ms", "go-FirstUse/Response", "ms"),
	}
}

// promiseTables measure what a constraint on a collection, such as a unique key, adds to a write. The API calls constraints promises.
func promiseTables() []table {
	commit := func(what, benchmark string) row {
		r := untargeted(what, "µs", "go-"+benchmark, "us")
		r.remark = func(f figures) string {
			allocations, _, _ := one("go-"+benchmark, "allocs/op")(f)
			return "; " + number(allocations) + " allocations"
		}
		return r
	}
	bulk := func(what, collection string) row { return untargeted(what, "µs", "bulk-"+collection, "server_cpu_us") }
	return []table{
		{"Single commits", []row{
			commit("Replace a document, no constraint", "Promises/none"),
			// A strongly consistent document is written by one location at a time, its home.
			commit("the same, strong, at its home", "Promises/strong"),
			commit("the same, with a new unique value, at the location that manages the key", "Promises/unique"),
			commit("Decrement a counter", "Decrement/plain"),
			// The counter's distance to 0 is split among the locations (escrow). Each spends its share, its rights, without coordination.
			commit("the same with `min: 0`, within the escrow of the location", "Decrement/bounded"),
		}},
		{"Bulk requests", []row{
			bulk("Array of key-values", "pairs"),
			bulk("Array of documents", "plain"),
			bulk("the same with a check", "check"),
			bulk("the same, strong", "strong"),
			bulk("the same with events", "events"),
			bulk("the same with a reference", "reference"),
			bulk("the same with a unique key", "unique"),
			bulk("the same with a bounded counter", "bounded"),
			bulk("`FOR ... INSERT`", "query"),
			bulk("the same with a unique key", "query_unique"),
		}},
	}
}

// roleRows measure access control, the isolation of tenants, and idle fabrics (databases).
func roleRows() []row {
	latencyIncreaseRow := func(kind string) row {
		return row{what: "Rise of the p99 of short " + kind + "s beside a tenant at full load", unit: "ms", target: 10, limit: true,
			value: func(f figures) (float64, float64, bool) {
				alone, _, hasBaseline := one("tenants", kind+"_p99_ms_alone")(f)
				beside, spread, ok := one("tenants", kind+"_p99_ms_shared")(f)
				return beside - alone, spread, ok && hasBaseline
			}}
	}
	return []row{
		atMost("Permission check of a call", "µs", 0.5, "go-Permission/role", "us"),
		atMost("Indexed query under a row condition, against the same filter in the query", "x", 1.2, "go-RowRule/Documents", "rule/hand"),
		atMost("the same, sorted and projected", "x", 1.2, "go-RowRule/Projection", "rule/hand"),
		atMost("the same, counted", "x", 1.2, "go-RowRule/Count", "rule/hand"),
		latencyIncreaseRow("read"),
		latencyIncreaseRow("write"),
		untargeted("Processor time of 1,000 idle fabrics at one location", "thousandths of a core", "go-IdleFabrics/fra", "millicores"),
		untargeted("the same at each of two locations", "thousandths of a core", "go-IdleFabrics/fra,syd", "millicores"),
		atMost("Memory of an idle fabric", "KiB", 100, "go-IdleFabrics/fra", "KiB/fabric"),
	}
}

// machineRows measure a location of three machines. The leader ("owner") ships its log to two followers, which pass writes on to it.
// It can also hand a fabric to a follower ("delegate"), which then executes that fabric's writes itself.
func machineRows() []row {
	const workload = "machines"
	againstOneMachine := func(name string) row {
		return row{what: "the same against one machine", unit: "x", target: 0.35, value: ratio(workload, name, workload, "alone-inserts/s")}
	}
	return []row{
		untargeted("Inserts at one machine alone", "/s", workload, "alone-inserts/s"),
		untargeted("Inserts at the owner of three", "/s", workload, "owner-inserts/s"),
		againstOneMachine("owner-inserts/s"),
		untargeted("Inserts at a follower that runs the fabric", "/s", workload, "delegate-inserts/s"),
		againstOneMachine("delegate-inserts/s"),
		untargeted("Inserts that a follower passes on", "/s", workload, "follower-inserts/s"),
		againstOneMachine("follower-inserts/s"),
		untargeted("The owner's processor time for an insert", "µs", workload, "owner-inserts-µs"),
		untargeted("the same if a follower runs the fabric", "µs", workload, "delegate-inserts-owner-µs"),
		untargeted("Processor time of a read at the owner", "µs", workload, "owner-reads-µs"),
		{what: "the same at a follower, against the owner", unit: "x", target: 1.1, limit: true, value: ratio(workload, "follower-reads-µs", workload, "owner-reads-µs")},
		untargeted("The owner's processor time for a read at a follower", "µs", workload, "follower-reads-owner-µs"),
		atMost("Takeover after kill -9", "ms", 2000, workload, "takeover-ms"),
		atMost("Handover at a stop", "ms", 100, workload, "handover-ms"),
		untargeted("Move of a fabric", "ms", workload, "move-ms"),
		atMost("Processor time that shipping the log adds to single inserts", "%", 10, "go-Shipping/1-per-request", "%-more"),
		atMost("the same to requests of 100 documents", "%", 10, "go-Shipping/100-per-request", "%-more"),
	}
}
