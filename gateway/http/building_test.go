package http_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// frozenClock is a clock whose timers never fire, so no background maintenance runs. An index build creates a zero-duration
// timer between rounds; that calls onYield, which lets the test cancel the build after one round.
type frozenClock struct {
	env.Clock
	onYield func()
}

func (c *frozenClock) Timer(d time.Duration) env.Timer {
	if d == 0 {
		c.onYield()
	}
	return frozenTimer{}
}

type frozenTimer struct{}

func (frozenTimer) C() <-chan time.Time { return nil }
func (frozenTimer) Stop() bool          { return true }
func (frozenTimer) Reset(time.Duration) {}

// While an index is partly built, query functions scan the documents instead. A query that requires the index reports that it
// is being built, not that it is missing.
func TestIndexesBeingBuilt(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		ctx, giveUp := context.WithCancel(t.Context())
		w := newWorld(t, with(func(c *fabric.Config) {
			if c.Name == "slow" {
				c.Env.Clock = &frozenClock{c.Env.Clock, giveUp}
			}
		}))
		w.open("demo", "slow")
		f := w.fabric("slow")
		base := "/_fabric/slow/_api"
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		var rows strings.Builder
		for i := range 1024 {
			fmt.Fprintf(&rows, "{\"n\":%d,\"at\":[1,2],\"text\":\"word\"}\n", i)
		}
		w.good(201, "POST", base+"/import?collection=c", rows.String())
		for i, spec := range []fabric.IndexSpec{{Name: "a", Type: "persistent", Fields: []string{"n"}}, {Name: "p", Type: "geo", Fields: []string{"at"}}, {Name: "w", Type: "fulltext", Fields: []string{"text"}}} {
			var err error
			if i > 0 {
				err = f.SchemaUpdate(t.Context(), fabric.CreateIndex("c", spec, new(fabric.Index)))
			} else if _, _, err = f.CreateIndex(ctx, "c", spec); fabric.CodeOf(err) == fabric.Timeout {
				err = nil
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		for name, want := range map[string]string{"a": "25", "p": "0", "w": "0"} {
			got := w.good(200, "GET", base+"/index/c/"+name, "")
			if field(t, got, "isBuilding").String() != "true" || field(t, got, "progress").String() != want {
				t.Errorf("%s after one round of four is %s", name, got)
			}
		}
		query := func(text string) string { return `{"query":"` + text + `"}` }
		w.bad(503, 30014, "POST", base+"/cursor", query("FOR x IN c OPTIONS {indexHint: 'a', forceIndexHint: true} FILTER x.n == 3 RETURN x"))
		for text, want := range map[string]string{
			"RETURN LENGTH(NEAR(c, 1, 2, 5))": "[5]", "RETURN SUM(NEAR(c, 1, 2, 5, 'm')[*].m)": "[0]", "RETURN LENGTH(FOR x IN NEAR(c, 1, 2) RETURN 1)": "[100]",
			"RETURN LENGTH(WITHIN(c, 1, 2, 5))": "[1024]", "RETURN LENGTH(WITHIN(c, 2, 1, 5))": "[0]",
			"RETURN LENGTH(WITHIN_RECTANGLE(c, 0, 1, 2, 3))": "[1024]", "RETURN LENGTH(WITHIN_RECTANGLE(c, 2, 0, 5, 5))": "[0]",
			"RETURN LENGTH(FULLTEXT(c, 'text', 'word'))": "[1024]", "RETURN LENGTH(FULLTEXT(c, 'text', 'word', 7))": "[7]", "RETURN LENGTH(FULLTEXT(c, 'text', 'sword'))": "[0]",
		} {
			if got := field(t, w.good(201, "POST", base+"/cursor", query(text)), "result").String(); got != want {
				t.Errorf("%s gives %s, want %s", text, got, want)
			}
		}
		hinted := w.good(201, "POST", base+"/cursor", query("FOR x IN c OPTIONS {indexHint: 'a'} FILTER x.n == 3 RETURN x.n"))
		plain := w.good(200, "POST", base+"/query/explain", query("FOR x IN c FILTER x.n == 3 RETURN x.n"))
		for _, got := range []string{fmt.Sprint(hinted), fmt.Sprint(plain)} {
			if !strings.Contains(got, "index a of c is being built") {
				t.Errorf("no warning in %s", got)
			}
		}
	})
}
