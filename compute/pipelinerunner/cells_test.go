package pipelinerunner_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
)

var placements = []string{"@App:placement('origin')", "@App:placement('key')", "@App:placement('one')", "@App:placement('everywhere')", "@App:state('local')"}

// sumProgram returns a program that sums x for each key in one-minute windows.
func sumProgram(annotations string) string {
	local := map[bool]string{true: "LOCAL"}[strings.Contains(annotations, "everywhere")]
	return annotations + ` CREATE STREAM s (k LONG, x LONG); CREATE STREAM ` + local + ` out (sum LONG);
		INSERT INTO out SELECT sum(x) AS sum FROM s WINDOW TUMBLING_TIME(1 min) GROUP BY k;`
}

// publishKeys publishes one message with the value x for each key from 0 to keys-1.
func (l *location) publishKeys(keys, x int) {
	l.t.Helper()
	var messages []api.StreamMessage
	for k := range keys {
		messages = append(messages, api.StreamMessage{Key: fmt.Sprint(k), Payload: fmt.Appendf(nil, `{"k":%d,"x":%d}`, k, x), JSON: true})
	}
	for batch := range slices.Chunk(messages, 1000) {
		_, err := api.StreamsOf(l.service).Publish(l.t.Context(), l.rootCall(), "s", batch)
		l.check(err)
	}
}

func (l *location) wantSums(keys, sum int) {
	l.t.Helper()
	rows := l.messages("out")
	if count, distinct := len(rows), slices.Compact(rows); count != keys || len(distinct) != 1 || distinct[0] != fmt.Sprintf(`{"sum":%d}`, sum) {
		l.t.Errorf("%d rows %.100s, want %d with the sum %d: %+v", count, fmt.Sprint(distinct), keys, sum, l.info())
	}
}

// storedCells counts the cells (key-value pairs) of all state tables, by scanning the underlying store.
func (l *location) storedCells() (n int) {
	l.t.Helper()
	v := l.fabric.View()
	defer func() { _ = v.Close() }()
	space := v.Ground().Keys.Space(nil, layout.Cells)
	it, err := v.Ground().Unnoted.Scan(space, layout.End(space))
	l.check(err)
	for it.Next() {
		n++
	}
	l.check(it.Close())
	return n
}

// TestWindowStateCanExceedSingleRecordLimit has more groups than fit the single record of state format 1, and more rows than one transaction
// emits. The runner restarts while the window closes.
func TestWindowStateCanExceedSingleRecordLimit(t *testing.T) {
	t.Parallel()
	const keys = 50_000
	atLocation(t, func(l *location) {
		l.deploy(sumProgram(""))
		l.publishKeys(keys, 7)
		l.advance(time.Second)
		out, _ := l.fabric.Collection("out")
		<-l.fabric.Streams().Watch(out)
		l.stop()
		l.start()
		l.advance(5 * time.Second)
		if l.wantSums(keys, 7); l.storedCells() > 1 {
			l.t.Errorf("the closed window has left %d cells", l.storedCells())
		}
	})
}

// TestKeyGroupsShareABacklog takes several rounds, in which all 16 partitions read the same batches.
func TestKeyGroupsShareABacklog(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.stop()
		l.deploy(sumProgram("@App:placement('key')"))
		for range 60 {
			l.publishKeys(1000, 1)
		}
		l.start()
		l.advance(75 * time.Second)
		l.wantSums(1000, 60)
	})
}

func TestDeploymentsKeepOrFreeCells(t *testing.T) {
	t.Parallel()
	const keys = 200
	for _, placement := range placements {
		atLocation(t, func(l *location) {
			wantCells := func(after string, held bool) {
				l.t.Helper()
				if l.advance(2 * time.Second); held && l.storedCells() < keys || !held && l.storedCells() > 0 {
					l.t.Fatalf("%s, after %s: %d cells", placement, after, l.storedCells())
				}
			}
			restart := func(change, program string) {
				l.t.Helper()
				_, err := pipelines.Of(l.service).Deploy(l.t.Context(), l.rootCall(), pipelines.DeployRequest{Name: "p", Text: program, Restart: new(false)})
				if err == nil || api.AsError(err).Code != errcode.PipelineRestarts {
					l.t.Fatalf("%s without a restart: %v", change, err)
				}
				l.deploy(program)
				wantCells(change, false)
				l.publishKeys(keys, 1)
				wantCells("new messages", true)
			}
			weekly := strings.Replace(sumProgram(placement), "1 min", "1 week", 1)
			l.deploy(weekly)
			l.publishKeys(keys, 100)
			wantCells("the first messages", true)
			restart("another language", "@App:language('2') "+weekly)
			restart("another window", sumProgram(placement))
			l.deploy(sumProgram(placement) + `INSERT INTO out SELECT count() AS sum FROM s[x < 0];`)
			if wantCells("another query", true); l.info().State.Bytes < 10*keys {
				l.t.Errorf("%s: the state is reported as %+v", placement, l.info().State)
			}
			l.publishKeys(keys, 2)
			l.advance(time.Minute)
			l.wantSums(keys, 3)
			l.publishKeys(keys, 1)
			wantCells("the last messages", true)
			l.stop()
			l.dropPipeline()
			l.start()
			l.advance(time.Minute)
			wantCells("the removal", false)
		})
	}
}

// A failed commit must discard its changes to an aggregate. One commit fails on an invalid row, and others on a missing stream.
func TestFailedCommitsLeaveNoCells(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(`CREATE STREAM s (k STRING); CREATE TABLE t (_key STRING); INSERT INTO t SELECT k AS _key FROM s; INSERT INTO out SELECT count() AS n FROM s;`)
		l.publish("s", `{"k":"a"}`)
		l.advance(time.Second)
		l.publish("s", `{"k":"no/key"}`)
		l.advance(time.Second)
		l.check(api.StreamsOf(l.service).Drop(l.t.Context(), l.rootCall(), "out"))
		l.publish("s", `{"k":"b"}`)
		l.advance(5 * time.Second)
		l.createStream("out")
		l.advance(5 * time.Second)
		if l.wantMessages("out", `{"n":3}`); l.info().Counts.Faults != 1 {
			l.t.Errorf("counts: %+v", l.info().Counts)
		}
	})
}

// When the state is full, events for new groups are refused. The existing groups are still updated and emitted.
func TestAFullStateRefusesNewGroups(t *testing.T) {
	t.Parallel()
	atLocationWith(t, func(cfg *fabric.Config) {
		cfg.Options.Limits = fabric.DefaultLimits()
		cfg.Options.Limits.StateBytes = 2000
	}, func(l *location) {
		l.deploy(sumProgram(""))
		l.publishKeys(200, 1)
		l.publishKeys(200, 2)
		l.advance(65 * time.Second)
		refused := int(l.info().Counts.Faults) / 2
		if l.wantSums(200-refused, 3); refused == 0 {
			l.t.Error("no event was refused")
		}
	})
}

func TestLocalStateCannotBeMovedOrReplicated(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		local, verbs := sumProgram("@App:state('local')"), pipelines.Of(l.service)
		l.deploy(local)
		_, moved := verbs.Move(l.t.Context(), l.rootCall(), "p", []string{"fra"})
		_, listed := verbs.Deploy(l.t.Context(), l.rootCall(), pipelines.DeployRequest{Name: "p", Text: local, Locations: []string{"fra"}})
		_, replicated := verbs.Deploy(l.t.Context(), l.rootCall(), pipelines.DeployRequest{Name: "p", Text: sumProgram("")})
		for i, err := range []error{moved, listed, replicated} {
			if err == nil || !strings.Contains(err.Error(), "@App:state") {
				l.t.Errorf("change %d: %v", i, err)
			}
		}
	})
}

func TestStateTablesNeedNoKnownLevel(t *testing.T) {
	t.Parallel()
	atLocationWith(t, func(cfg *fabric.Config) { cfg.Feature = func() uint32 { return 0 } }, func(l *location) {
		l.deploy(sumProgram("@App:language('2')"))
		l.publishKeys(100, 1)
		if l.advance(time.Second); l.storedCells() < 100 {
			l.t.Fatalf("there are %d cells: %+v", l.storedCells(), l.info())
		}
		l.stop()
		l.start()
		l.publishKeys(100, 2)
		l.advance(2 * time.Minute)
		l.wantSums(100, 3)
	})
}
