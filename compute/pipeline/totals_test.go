package pipeline

import (
	"slices"
	"strings"
	"testing"
)

// OnlyAggregates reports whether an output reveals only aggregates and no single event. Each case lists the expected grouping fields, or "no".
func TestOnlyAggregates(t *testing.T) {
	t.Parallel()
	const head = "@App:language('2') @App:placement('one') CREATE STREAM r (who STRING, kind STRING, v DOUBLE); CREATE TABLE people (_key STRING, name STRING); "
	const window, out = " FROM r WINDOW TUMBLING_TIME(1 min) ", "INSERT INTO result SELECT "
	for text, want := range map[string]string{
		out + "count() AS n" + window: "",
		out + "kind, windowStart() AS at, sum(v) / count() AS x, avg(v) AS y" + window + "GROUP BY kind":        "r.kind",
		out + "sum(v) AS x" + window + "GROUP BY kind, who":                                                     "r.kind r.who",
		"INSERT INTO a SELECT kind, sum(v) AS x" + window + "GROUP BY kind; " + out + "kind, x * 2 AS y FROM a": "r.kind",
		out + "kind FROM r":                                         "no",
		out + "sum(v) AS x FROM r":                                  "no",
		out + "max(v) AS x" + window:                                "no",
		out + "who, sum(v) AS x" + window + "GROUP BY kind":         "no",
		out + "sum(v) AS x FROM r WINDOW TUMBLING_LENGTH(1)":        "no",
		out + "sum(v) AS x" + window + "; " + out + "v AS x FROM r": "no",
		"INSERT INTO a SELECT who AS kind, v FROM r; " + out + "kind, sum(v) AS x FROM a WINDOW TUMBLING_TIME(1 min) GROUP BY kind":                          "r.who",
		"CREATE STREAM a (kind STRING, who STRING); INSERT INTO a SELECT who, kind FROM r; " + out + "kind FROM a WINDOW TUMBLING_TIME(1 min) GROUP BY kind": "r.kind",
		"INSERT INTO a SELECT max(v) AS top FROM r; " + out + "top FROM a WINDOW TUMBLING_TIME(1 min) GROUP BY top":                                          "no",
		out + "p.name AS name, sum(v) AS x FROM r JOIN people AS p ON p._key == who WINDOW TUMBLING_TIME(1 min) GROUP BY p.name":                             "people.name",
		"INSERT INTO a SELECT kind, sum(v) AS x" + window + "GROUP BY kind; " + out + "p.name AS name FROM a JOIN people AS p ON p._key == kind":             "no",
	} {
		p, err := Read(head + text + ";")
		if err != nil {
			t.Fatal(text, err)
		}
		got := "no"
		if groups, ok := p.OnlyAggregates(p.Streams[slices.IndexFunc(p.Streams, func(s *Stream) bool { return s.Name == "result" })]); ok {
			got = strings.Join(groups, " ")
		}
		if got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}
