package pipeline

import (
	"strings"
	"testing"
)

// Likely mistakes cause a warning, and some fail a deployment. The program still parses, so that a stored one keeps running.
func TestMistakesWarnAndStoredProgramsRun(t *testing.T) {
	t.Parallel()
	const (
		sessions = "CREATE WINDOW w (k STRING) SESSION(2 sec, k); INSERT INTO w SELECT k FROM s; INSERT INTO o SELECT count() AS n FROM w; INSERT INTO p SELECT count() AS n FROM w"
		purge    = "CREATE AGGREGATION g WITH (purge.retentionPeriod.hours = '3 days', purge.enable = "
		hourly   = ") SELECT count() AS n FROM s AGGREGATE EVERY hour"
	)
	for _, c := range []struct {
		text, warning string
		refused       bool
	}{
		{"CREATE STREAM o WITH (stream = 'x') AS SELECT k FROM s", "options of o", true},
		{"CREATE STREAM o WITH (key = 'k') AS SELECT k FROM s", "options of o", false},
		{"CREATE STREAM o WITH (key = 'k') AS SELECT k FROM s; FROM o INSERT INTO p", "options of o", false},
		{"CREATE STREAM o WITH (stream = 'x', key = 'k') (k STRING) AS SELECT k FROM s", "", false},
		{"CREATE STREAM o WITH (map.type = 'json') AS SELECT k FROM s", "", false},
		{"CREATE STREAM o WITH (event.time = 'k') (k STRING); FROM s INSERT INTO o; FROM o INSERT INTO p", "event.time has no effect on o", false},
		{"CREATE STREAM o WITH (event.time = 'k') (k STRING); FROM s INSERT INTO o", "event.time has no effect on o", false},
		{"CREATE STREAM i WITH (event.time = 'k') (k STRING); FROM s INSERT INTO o; FROM i INSERT INTO o", "", false},
		{sessions, "key of the session", false},
		{sessions + " GROUP BY k", "", false},
		{sessions + " GROUP BY w.k", "", false},
		{"INSERT INTO o SELECT x.k FROM NOT s[k == 'a'] AND x=s", "NOT has no effect", false},
		{"INSERT INTO o SELECT x.k FROM x=s AND NOT s[k == 'a']", "NOT has no effect", false},
		{"INSERT INTO o SELECT x.k FROM y=s -> NOT s[k == 'a'] AND x=s", "", false},
		{"INSERT INTO o SELECT convert(k, 'text') AS v FROM s", "write 'string'", false},
		{"INSERT INTO o SELECT cast(k, 'boolean') AS v FROM s", "write 'bool'", false},
		{"INSERT INTO o SELECT convert(k, 'number') AS v FROM s", "as 'double'", false},
		{"INSERT INTO o SELECT convert(k, 'Long') AS v FROM s", "", false},
		{purge + "'yes'" + hourly, "turns retention off", false},
		{purge + "'no'" + hourly, "", false},
		{strings.Repeat(";", maxStatements) + strings.Repeat("FROM s INSERT INTO o;", maxStatements), "more than 200 statements", false},
	} {
		p, err := Read("@App:placement('one') CREATE STREAM s (k STRING); " + c.text)
		if err != nil {
			t.Errorf("%.200s: %v", c.text, err)
			continue
		}
		got := strings.Join(p.warnings, "; ")
		if !strings.Contains(got, c.warning) || c.warning == "" && got != "" || p.CheckNew() != nil || (p.CheckDeploy() != nil) != c.refused {
			t.Errorf("%.200s: warnings %q, deployment %v; want %q, refused %t", c.text, got, p.CheckDeploy(), c.warning, c.refused)
		}
	}
}
