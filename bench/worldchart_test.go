package bench

import (
	"encoding/xml"
	"os"
	"strings"
	"testing"
)

const worldResults = `{"name":"world-selvedge","figures":{"write_p50":50,"write_p99":70,"remote_write_percent":100,"converged":1,"converged_seconds":2}}
{"name":"world-mongodb","figures":{"write_p50":200,"write_p99":300,"remote_write_percent":25,"converged":0,"steady_cores":1.5}}
`

func TestWorldChartIsToScale(t *testing.T) {
	t.Parallel()
	frame, err := os.ReadFile("../docs/images/world.svg")
	if err != nil {
		t.Fatal(err)
	}
	out, err := Report([]byte(worldResults), frame, "world-chart")
	if err != nil {
		t.Fatal(err)
	}
	var chart struct {
		Rects []struct {
			Class string  `xml:"class,attr"`
			Width float64 `xml:"width,attr"`
		} `xml:"rect"`
		Texts []string `xml:"text"`
	}
	if err := xml.Unmarshal(out, &chart); err != nil {
		t.Fatal(err)
	}
	// The first rectangle is the background. No failures, and missing figures, have no bar.
	if bars := chart.Rects[1:]; len(bars) != 3 || bars[0].Class != "own" || bars[0].Width != barLength/4 || bars[1].Class != "peer" || bars[1].Width != barLength {
		t.Errorf("bars: %+v", bars)
	}
	for _, want := range []string{"|Selvedge|", "|MongoDB *|", "|50|not measured|not measured|not measured|200|", "|0|not measured|not measured|not measured|75|"} {
		if texts := strings.Join(chart.Texts, "|"); !strings.Contains(texts, want) {
			t.Errorf("no %q in %s", want, texts)
		}
	}
}

func TestWorldTablesTellDivergedFromMissing(t *testing.T) {
	t.Parallel()
	out, err := Report([]byte(worldResults), []byte(beginMark+"hand -->\n<!-- end of figures of the world -->"), "world")
	if err != nil {
		t.Fatal(err)
	}
	const between = " | not measured | not measured | not measured | "
	for _, want := range []string{"| 50 / 70" + between + "200 / 300 |", "agree | 2" + between + "did not converge | not measured |"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
}
