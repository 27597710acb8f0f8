package bench

// forwardingTables are the figures of BenchmarkForwarding in apptest.
func forwardingTables() []table {
	const insert, lookup, cached = "insert", "lookup", "cached"
	local := func(what, kind string) row {
		return row{what: what, unit: "x", target: 1, limit: true, value: ratio("current-"+kind, "local", "baseline-"+kind, "local")}
	}
	passing := func(what, kind, between string) row {
		r := relativeCost(what, kind, between+"-passing", between+"-serving")
		if kind != cached {
			r.target, r.floor, r.limit = 0.5, 0.8, true
		}
		return r
	}
	ratios := []row{
		local("Local insert against the baseline", insert),
		local("Local lookup, likewise", lookup),
		local("Local cached lookup, likewise", cached),
		passing("Between machines, passing against serving: insert", insert, "machines"),
		relativeCost("the same with the follower's storing", insert, "machines-passing-and-storing", "machines-serving"),
		passing("Between machines: lookup", lookup, "machines"),
		passing("Between machines: cached lookup", cached, "machines"),
		passing("Between locations: insert", insert, "locations"),
		passing("Between locations: lookup", lookup, "locations"),
		passing("Between locations: cached lookup", cached, "locations"),
		relativeCost("Four shards: the busiest machine against one alone", insert, "shards-most", "local"),
		relativeCost("Four shards: the least busy machine, likewise", insert, "shards-least", "local"),
	}
	var times []row
	for _, request := range []struct{ title, kind string }{{"Insert", insert}, {"Lookup", lookup}, {"Cached lookup", cached}} {
		times = append(times, absoluteCost(request.title+", local", request.kind, "local"))
		for _, between := range []string{"machines", "locations"} {
			for _, role := range []string{"serving", "passing", "receiving"} {
				times = append(times, absoluteCost(request.title+", "+between+", "+role, request.kind, between+"-"+role))
			}
		}
	}
	return []table{{"Ratios", ratios}, {"Processor time of a request", times}}
}

func absoluteCost(what, kind, name string) row {
	return row{what: what, unit: "µs", value: one("current-"+kind, name), remark: baselineRemark(one("baseline-"+kind, name))}
}

func relativeCost(what, kind, name, by string) row {
	current, baseline := "current-"+kind, "baseline-"+kind
	return row{what: what, unit: "x", value: ratio(current, name, current, by), remark: baselineRemark(ratio(baseline, name, baseline, by))}
}

func baselineRemark(value func(figures) (float64, float64, bool)) func(figures) string {
	return func(all figures) string {
		if v, _, ok := value(all); ok {
			return "; baseline " + number(v)
		}
		return ""
	}
}
