package layouts

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// The programs have few points. These need several chunks from each shard, and the second export stops within one.
func TestLongExportOfPoints(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		_, sites := startSites(t, selectLayouts(t, "spread,sets"), selectAreas(t, "series"))
		for _, s := range sites {
			t.Log("layout", s.name)
			checkLongExport(t, s.newUser(false))
		}
	})
}

func checkLongExport(t *testing.T, u *user) {
	const perMeter = 6000
	times := make([]int64, perMeter)
	for i := range times {
		times[i] = 1896091200000 + int64(i)
	}
	for _, meter := range settled {
		if err := u.require(fmt.Sprintf(`POST /timeseries/power {"meter":"%c","at":%s,"watts":%[2]s}`, meter, encode(times))); err != nil {
			t.Fatal(err)
		}
	}
	for options, want := range map[string]int{"": len(settled) * perMeter, "&offset=10000&limit=7": 7} {
		a := u.send("GET /export/power?format=jsonl" + options)
		text, distinct := fmt.Sprint(a.body), map[string]bool{}
		for line := range strings.Lines(text) {
			distinct[line] = true
		}
		if lines := strings.Count(text, "\n"); !a.ok() || lines != want || len(distinct) != want {
			t.Errorf("export%s: %d lines, %d distinct, want %d: %.300s", options, lines, len(distinct), want, text)
		}
	}
}
