package pipelinerunner_test

import (
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

// withManualStability runs a test in which writes become stable (known at all locations) only through SetStable.
func withManualStability(t *testing.T, test func(l *location)) {
	atLocationWith(t, func(cfg *fabric.Config) { cfg.OnDurable = func() {} }, test)
}

// addUnreachableMember adds a location that receives nothing.
func (l *location) addUnreachableMember() {
	l.check(l.fabric.AppendMember(l.t.Context(), member.Change{Kind: member.Join, Origin: 2, Name: "syd", Address: "syd:1"}))
}

const localCount = `@App:placement('everywhere') CREATE STREAM s (v STRING); CREATE STREAM LOCAL out (n LONG); INSERT INTO out SELECT count() AS n FROM s;`

func TestRevivedLocalPipelineContinues(t *testing.T) {
	t.Parallel()
	withManualStability(t, func(l *location) {
		l.deploy(localCount)
		l.addUnreachableMember()
		l.publish("s", `{"v":"a"}`)
		l.advance(10 * time.Second)
		l.dropAndRevive()
		l.fabric.SetStable(l.fabric.Seen())
		l.publish("s", `{"v":"b"}`)
		l.advance(10 * time.Second)
		l.wantMessages("out", `{"n":1} {"n":2}`)
	})
}

func TestDroppedStateStaysUntilAllLocationsHaveTheDrop(t *testing.T) {
	t.Parallel()
	countStates := func(l *location) int { return l.countDocuments(reserved.PipelineStates) }
	for program, count := range map[string]func(*location) int{localCount: countStates, querySink: (*location).outboxSubscriptions} {
		withManualStability(t, func(l *location) {
			want := func(n int, when string) {
				l.t.Helper()
				if l.advance(10 * time.Second); count(l) != n {
					l.t.Errorf("%s: %d states or subscriptions, want %d, of %s", when, count(l), n, program)
				}
			}
			l.deploy(program)
			l.publish("s", `{"v":"a"}`)
			want(1, "before the drop")
			l.addUnreachableMember()
			l.fabric.SetStable(l.fabric.Seen())
			l.dropPipeline()
			want(1, "during the cut")
			l.stop()
			l.start()
			want(1, "after a restart")
			l.fabric.SetStable(l.fabric.Seen())
			want(0, "after the cut")
		})
	}
}

// A drop retracts provisional rows without waiting for other locations. If the pipeline returns, their window still gives its result.
func TestRevivedLocalPipelineClosesRetractedWindow(t *testing.T) {
	t.Parallel()
	withManualStability(t, func(l *location) {
		l.emitProvisional("everywhere", 1)
		l.addUnreachableMember()
		l.dropAndRevive()
		l.wantMessages("out", `{"k":0,"n":1} {"k":0,"n":1} {"k":0,"n":1}`)
		if kinds := strings.Join(l.property("out", "selvedge-row"), " "); kinds != "provisional retracted " { // the last row replaces no other
			l.t.Errorf("the rows are %s", kinds)
		}
	})
}
