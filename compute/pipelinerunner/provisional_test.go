package pipelinerunner_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

const (
	keyedInput  = "CREATE STREAM s (k LONG); "
	countsByKey = keyedInput + "INSERT INTO out SELECT k, count() AS n FROM s WINDOW TUMBLING_TIME(1 sec) GROUP BY k;"
	otherInput  = "CREATE STREAM other (k LONG); INSERT INTO copies SELECT k FROM other;"
)

// emitProvisional deploys countsByKey and lets time pass without advancing the fabric's watermark, until the stream out has n
// provisional rows: early results of open windows, which must later be finalized or retracted.
func (l *location) emitProvisional(placement string, n int) {
	head := "@App:provisional('1 sec') @App:placement('" + placement + "') "
	if placement == "everywhere" {
		head += "CREATE STREAM LOCAL out (k LONG, n LONG); "
	}
	l.deploy(head + countsByKey)
	l.advance(time.Second)
	var events []string
	for k := range n {
		events = append(events, fmt.Sprintf(`{"k": %d}`, k))
	}
	for part := range slices.Chunk(events, 1000) {
		l.publish("s", part...)
	}
	time.Sleep(5 * time.Second)
	synctest.Wait()
}

func (l *location) wantRetracted(n int) {
	l.t.Helper()
	kinds, ids, rows := l.property("out", "selvedge-row"), l.property("out", "selvedge-row-id"), l.messages("out")
	if strings.Join(kinds, "") != strings.Repeat("provisional", n)+strings.Repeat("retracted", n) || !slices.Equal(ids[:n], ids[n:]) || !slices.Equal(rows[:n], rows[n:]) {
		l.t.Errorf("%d messages of the kinds %q, want %d rows and their retractions", len(ids), slices.Compact(kinds), n)
	}
}

func (l *location) wantDropRefused(want string) {
	l.t.Helper()
	if err := pipelines.Of(l.service).Drop(l.t.Context(), l.rootCall(), "p"); err == nil || !strings.Contains(err.Error(), want) {
		l.t.Fatalf("the drop gives %v, want %s", err, want)
	}
	l.wantRefusal(otherInput, want)
}

func TestProvisionalRowsPreventADrop(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.emitProvisional("key", 1)
		l.wantDropRefused("has provisional rows")
		l.stop()
		l.deploy("@App:placement('key') " + keyedInput + "INSERT INTO copies SELECT k FROM s;")
		l.wantDropRefused("has provisional rows")
		l.start()
		l.advance(time.Second)
		l.dropPipeline()
		l.wantRetracted(1)
	})
}

// A pipeline cannot be dropped until all locations have the deployment that turns provisional rows off. SetStable marks writes
// as replicated everywhere. The fixture normally calls it from OnDurable, which this test disables.
func TestADropWaitsUntilNoLocationEmitsProvisionalRows(t *testing.T) {
	t.Parallel()
	atLocationWith(t, func(c *fabric.Config) { c.OnDurable = func() {} }, func(l *location) {
		l.stop()
		l.fabric.SetStable(l.fabric.Seen())
		l.deploy("@App:provisional('1 sec') @App:placement('one') " + countsByKey)
		l.wantDropRefused("stop it first")
		l.deploy("@App:placement('one') " + countsByKey)
		l.wantDropRefused("when all locations have")
		l.fabric.SetStable(l.fabric.Seen())
		l.advance(time.Second)
		l.dropPipeline()
	})
}

// With the placement "everywhere", each location runs the pipeline on its own. Dropping or replacing the pipeline retracts that
// location's provisional rows.
func TestLocalProvisionalRowsAreRetracted(t *testing.T) {
	t.Parallel()
	for rows, discard := range map[int]func(*location){
		1:    (*location).dropPipeline,
		2:    func(l *location) { l.deploy(otherInput) },
		1001: func(l *location) { l.stop(); l.dropPipeline(); l.start() }, // more than one commit holds
	} {
		atLocation(t, func(l *location) {
			l.emitProvisional("everywhere", rows)
			discard(l)
			l.advance(time.Second)
			if l.wantRetracted(rows); l.countDocuments(reserved.PipelineStates) > 0 {
				l.t.Error("the state is left")
			}
		})
	}
}
