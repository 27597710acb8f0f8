package bench

import (
	"os"
	"strings"
	"testing"
)

func TestReportNamesEveryCommitAndLength(t *testing.T) {
	t.Parallel()
	results := `{"name":"machine","notes":{"Selvedge":"abc","load before":"0.1"}}
{"name":"machine","notes":{"part":"insert","lengths":"3 × 5 s"}}
{"name":"machine","notes":{"Selvedge":"def","load before":"2.0"}}
{"name":"machine","notes":{"part":"ycsb","lengths":"3 × 5 s"}}
{"name":"machine","notes":{"part":"insert","steal":"5"}}
{"name":"machine","notes":{"part":"ycsb","steal":"27"}}
{"name":"selvedge-go-ycsb-a","figures":{"per_second":900,"server_cpu_us":30,"client_cpu_us":20}}
{"name":"mongodb-go-ycsb-a","figures":{"per_second":1000}}
{"name":"apply","figures":{"ratio":0.5}}
`
	out, err := Report([]byte(results), []byte(beginMark+"hand -->\n<!-- end of figures of comparisons -->"), "comparisons")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"Run: commit abc and def; load average before the run 0.1.\nLengths: 3 × 5 s (`insert`, `ycsb`).\n",
		"unreliable:** 27 % (`ycsb`).\n",
		"| 0.90 x |  |\n", "| 0.50 x |  |\n", "| YCSB A | 900 /s; server 30 µs; client 20 µs |"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	wantVerdicts(t, results, "comparisons", "0.90 x; target 1.50, below the floor of 1\n", "0.50 x; target 0.40, missed\n")
}

func wantVerdicts(t *testing.T, results, part string, wanted ...string) {
	t.Helper()
	got, err := Verdicts([]byte(results), part)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range wanted {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
}

func TestScriptWritesEverySectionOfTheManual(t *testing.T) {
	t.Parallel()
	document, err := os.ReadFile("../docs/benchmarks.md")
	if err != nil {
		t.Fatal(err)
	}
	further, err := os.ReadFile("../docs/internals/measurements.md")
	if err != nil {
		t.Fatal(err)
	}
	document = append(document, further...)
	script, err := os.ReadFile("parts.sh")
	if err != nil {
		t.Fatal(err)
	}
	_, sections, _ := strings.Cut(string(script), "sections=(")
	sections, _, _ = strings.Cut(sections, ")")
	headings := strings.Count(string(document), "\n## ")
	for name := range strings.FieldsSeq(sections) {
		if document, err = Report(nil, document, strings.TrimPrefix(name, "core")); err != nil {
			t.Fatal(err)
		}
	}
	if text := string(document); strings.Contains(text, "\nRun: ") || strings.Count(text, "\n## ") != headings {
		t.Errorf("a report without results has left an earlier run, or removed a heading:\n%s", text)
	}
}

func TestNegativeCostIsWithinNoise(t *testing.T) {
	t.Parallel()
	r := atMost("Cost", "%", 10, "shipping", "more")
	for cost, want := range map[float64]string{-3: "| Cost | within noise |  |\n", 0: "| Cost | 0 % |  |\nCost: 0 %; target 10, met\n"} {
		all := figures{"shipping": {"more": {cost}}}
		if got := r.line(all) + r.verdictLine(all); got != want {
			t.Errorf("%v: got %q, want %q", cost, got, want)
		}
	}
}
