package bench

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/value"
)

func TestDocumentsHaveTheirSizeAndParse(t *testing.T) {
	t.Parallel()
	for _, i := range []int64{0, 1, 999, 123_456, keySpace - 1} {
		text := document(nil, i)
		if len(text) != documentBytes {
			t.Errorf("document %d has %d bytes, want %d", i, len(text), documentBytes)
		}
		if _, err := value.Parse(text, value.DefaultLimits); err != nil {
			t.Errorf("document %d: %v", i, err)
		}
	}
}

func TestSpreadVisitsEachKeyOnce(t *testing.T) {
	t.Parallel()
	seen := make([]bool, keySpace)
	for i := range int64(keySpace) {
		at := spread(i)
		if seen[at] {
			t.Fatalf("key %d comes twice", at)
		}
		seen[at] = true
	}
}

func TestOpenLoopStartsEveryCall(t *testing.T) {
	t.Parallel()
	var calls atomic.Int64
	openLoop(1000, 50*time.Millisecond, func(_ int64, planned time.Time) {
		if planned.IsZero() {
			t.Error("a call without a planned time")
		}
		calls.Add(1)
	})
	if n := calls.Load(); n != 50 {
		t.Errorf("%d calls, want 50", n)
	}
}

func TestPercentilesAreExact(t *testing.T) {
	t.Parallel()
	var l latencies
	for i := 100; i >= 1; i-- {
		l.add(time.Duration(i) * time.Millisecond)
	}
	for share, want := range map[float64]float64{0: 1, 0.5: 51, 0.99: 100, 1: 100} {
		if got := l.at(share); got != want {
			t.Errorf("percentile %v is %v, want %v", share, got, want)
		}
	}
}

func TestReportFillsTheTables(t *testing.T) {
	t.Parallel()
	results := `{"name":"machine","notes":{"processor":"two cores","Selvedge":"abc1234","date":"2026-01-31","Redis":"absent"}}
{"name":"insert","figures":{"per_second":50000}}
{"name":"postgres-point","figures":{"per_second":20000}}
{"name":"insert","figures":{"per_second":60000}}
{"name":"postgres-point","figures":{"per_second":25000}}
{"name":"insert","figures":{"per_second":55000}}
{"name":"query-point","figures":{"per_second":55000}}
{"name":"read-http","figures":{"p99_ms":1.5,"unpublished":7}}
{"name":"wire","figures":{"insert_ratio_alone":3}}
`
	tables, err := partOf("")
	if err != nil {
		t.Fatal(err)
	}
	document := "before\n" + beginMark + "hand -->" + "\nold\n" + tables.end + "\nafter\n"
	out, err := Report([]byte(results), []byte(document), "")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"before\n", "\nafter\n", "Run: commit abc1234; 2026-01-31; two cores.\n", "### Replication\n",
		"| Durable inserts, in process | 55,000 /s | 10,000 |\n",
		"| Query by primary key, in process, against PostgreSQL | 2.44 x | 0.55 |\n",
		"| 1.50 ms |  |\n", "| 3 x |  |\n", "| not measured |  |\n"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	wantVerdicts(t, results, "", "against PostgreSQL: 2.44 x; target 3, missed\n", "1.50 ms; target 1, missed\n", "3 x; target 1.30, below the floor of 2.60\n")
	if strings.Contains(string(out), "old") || strings.Contains(string(out), "unpublished") {
		t.Errorf("the earlier tables or a figure without a row are in\n%s", out)
	}
	again, err := Report([]byte(results), out, "")
	if err != nil || string(again) != string(out) {
		t.Errorf("a second report differs: %v", err)
	}
}

func TestReportRefusesWhatItCannotRead(t *testing.T) {
	t.Parallel()
	tables, err := partOf("compute")
	if err != nil {
		t.Fatal(err)
	}
	document := beginMark + "hand -->" + tables.end
	for _, c := range []struct{ results, document, part string }{{"{}", document, "compute"}, {"selvedge: failed", document, "compute"}, {"", "no marks", "compute"},
		{"", tables.end + beginMark + "hand -->", "compute"}, {"", document, ""}, {"", document, "other"}} {
		if _, err := Report([]byte(c.results), []byte(c.document), c.part); err == nil {
			t.Errorf("results %q in %q are taken", c.results, c.document)
		}
	}
}
