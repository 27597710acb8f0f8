package pipeline

import (
	"strings"
	"testing"
)

// Mistakes fail a deployment. The program still parses, so that a stored one keeps running.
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
		{"CREATE STREAM o WITH (stream = 'x') AS SELECT k FROM s", "option stream of o", true},
		{"CREATE STREAM o WITH (key = 'k') AS SELECT k FROM s", "", false},
		{"CREATE STREAM o WITH (key = 'k') AS SELECT k FROM s; FROM o INSERT INTO p", "key of o has no effect", false},
		{"CREATE STREAM o WITH (stream = 'x', key = 'k') (k STRING) AS SELECT k FROM s", "", false},
		{"CREATE STREAM o WITH (map.type = 'json') AS SELECT k FROM s", "", false},
		{"CREATE STREAM o WITH (event.time = 'k') (k STRING); FROM s INSERT INTO o; FROM o INSERT INTO p", "event.time has no effect on o", true},
		{"CREATE STREAM o WITH (event.time = 'k') (k STRING); FROM s INSERT INTO o", "", false},
		{"CREATE STREAM i WITH (event.time = 'k') (k STRING); FROM s INSERT INTO o; FROM i INSERT INTO o", "", false},
		{sessions, "key of the session", true},
		{sessions + " GROUP BY k", "", false},
		{sessions + " GROUP BY w.k", "", false},
		{"INSERT INTO o SELECT x.k FROM NOT s[k == 'a'] AND x=s", "NOT has no effect", true},
		{"INSERT INTO o SELECT x.k FROM x=s AND NOT s[k == 'a']", "NOT has no effect", true},
		{"INSERT INTO o SELECT x.k FROM y=s -> NOT s[k == 'a'] AND x=s", "", false},
		{"INSERT INTO o SELECT convert(k, 'text') AS v FROM s", "", false},
		{"INSERT INTO o SELECT cast(k, 'boolean') AS v FROM s", "", false},
		{"INSERT INTO o SELECT convert(k, 'number') AS v FROM s", "", false},
		{"INSERT INTO o SELECT convert(k, 'Long') AS v FROM s", "", false},
		{"@App:language('2') INSERT INTO o SELECT (convert(k, 'bigint') + 1) / 2 AS v FROM s", "keeps the fraction", true},
		{"@App:language('2') INSERT INTO o SELECT convert(k, 'integer') / 2.0 AS v FROM s", "", false},
		{"INSERT INTO o SELECT convert(k, 'double precision') AS v FROM s", "", false},
		{purge + "'yes'" + hourly, "turns retention off", true},
		{purge + "'maybe'" + hourly, "turns retention off", true},
		{purge + "'true', purge.retention = '1 day'" + hourly, "purge.retention has no effect", true},
		{"INSERT INTO o SELECT convert(k, 'strng') AS v FROM s", "as 'double'", true},
		{"CREATE STREAM o WITH (key = 'x') AS SELECT k FROM s", "not one of its columns", true},
		{"CREATE STREAM o WITH (event.time = 't') AS SELECT eventTimestamp() AS t FROM s; FROM o INSERT INTO p", "", false},
		{"CREATE STREAM o WITH (stream = 'x') (k STRING); FROM s INSERT INTO o; FROM o INSERT INTO p", "nothing is published", true},
		{"@App:placement('key') CREATE STREAM o WITH (key = 'k') AS SELECT k FROM s; FROM o INSERT INTO p", "other slices", true},
		{"CREATE SINK o WITH (key = 'k', type = 'log') (k STRING); FROM s INSERT INTO o", "", false},
		{"CREATE SINK LOCAL o WITH (type = 'log') (k STRING); FROM s INSERT INTO o", "LOCAL has no effect", false},
		{"CREATE SINK o WITH (subscription.initial.position = 'Earliest') (k STRING); FROM s INSERT INTO o", "s has no subscription", false},
		{"CREATE SOURCE i WITH (subscription.initial.position = 'Earliest') (k STRING); FROM s INSERT INTO o; FROM i INSERT INTO o", "s has no subscription", false},
		{"CREATE SOURCE i WITH (stream = 's', subscription.initial.position = 'Earliest') (k STRING); FROM i INSERT INTO o;" +
			"CREATE SOURCE j WITH (stream = 's', subscription.initial.position = 'Latest') (k STRING); FROM j INSERT INTO o", "different positions", true},
		{"@store(type = 'c8db') DEFINE STREAM o (k STRING); FROM s INSERT INTO o", "@store before the stream", false},
		{"INSERT INTO o SELECT count() AS n FROM s#window.externalTimeBatch(k, 1 sec, k)", "start time", true},
		{"@purge(enable = 'true') INSERT INTO o SELECT count() AS n FROM s", "does not reset", true},
		{"@purge(enable = 'false') INSERT INTO o SELECT count() AS n FROM s", "no effect", false},
		{"@purge(enable = 'true') PARTITION WITH (k OF s) BEGIN INSERT INTO o SELECT count() AS n FROM s; END", "does not reset", true},
		{"@purge(enable = 'true') PARTITION WITH (k OF s) BEGIN FROM s INSERT INTO o; END; INSERT INTO p SELECT count() AS n FROM s", "no effect", false},
		{"@purge(enable = 'true') " + purge + "'true'" + hourly + "; PARTITION WITH (k OF s) BEGIN FROM s INSERT INTO o; END", "does not reset", true},
		{"@App:playback(idle.time = '1 sec') FROM s INSERT INTO o", "@App:idle", true},
		{"FROM s INSERT INTO o; /*/ FROM s INSERT INTO p; /*/", "cannot begin with", true},
		{"FROM s[k == '/*/'] /* a /*/ INSERT INTO o -- /*/", "", false},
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

func TestStoredAggregationWithAnInvalidSwitchKeepsItsPeriods(t *testing.T) {
	t.Parallel()
	p, err := Read(`CREATE STREAM s (k STRING);
CREATE AGGREGATION g WITH (purge.retentionPeriod.hours = '1 day', purge.enable = 'yes') SELECT count() AS n FROM s AGGREGATE EVERY hour`)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range p.Streams {
		if s.Purged {
			t.Errorf("the periods of %s expire", s.Name)
		}
	}
}
