package pipelinerunner_test

import (
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
)

func (l *location) wantError(err error, want string) {
	l.t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		l.t.Fatalf("got %v, want %s", err, want)
	}
}

// An input stream cannot be dropped while its pipeline has provisional rows: early results of open windows, which still have to
// be finalized or retracted.
func TestProvisionalRowsBlockDropOfInputStream(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		drop := func(name string) error { return api.StreamsOf(l.service).Drop(l.t.Context(), l.rootCall(), name) }
		l.createStream("unrelated")
		l.emitProvisional("key", 1)
		l.wantError(drop("s"), "has provisional rows")
		l.check(drop("unrelated"))
		l.deploy("@App:placement('key') " + keyedInput + "INSERT INTO copies SELECT k FROM s;")
		l.advance(time.Second)
		l.check(drop("s"))
		l.wantRetracted(1)
	})
}

func TestProvisionalRowsBlockDropOfInputCollection(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.createCollection(api.CollectionRequest{Name: "s", Events: true})
		l.deploy("@App:provisional('1 sec') @App:placement('one') CREATE SOURCE s WITH (type = 'database') (k LONG); " + strings.TrimPrefix(countsByKey, keyedInput))
		_, err := l.service.DropCollection(l.t.Context(), l.rootCall(), "s")
		l.wantError(err, "can emit provisional rows")
		_, err = l.service.SetProperties(l.t.Context(), l.rootCall(), "s", api.PropertiesChange{Events: new(false)})
		l.wantError(err, "can emit provisional rows")
	})
}

// With the placement "everywhere", each location runs the pipeline with its own state, which does not depend on the input
// stream. That stream can therefore be dropped, and dropping the pipeline still retracts the rows.
func TestLocalProvisionalRowsOutlastTheirInput(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.emitProvisional("everywhere", 1)
		l.check(api.StreamsOf(l.service).Drop(l.t.Context(), l.rootCall(), "s"))
		l.advance(time.Second)
		l.dropPipeline()
		l.advance(time.Second)
		l.wantRetracted(1)
	})
}

// A location that has not received the deployment drops without a check.
func TestUncheckedDropRetractsProvisionalRows(t *testing.T) {
	t.Parallel()
	dropInput := func(l *location) { l.check(l.fabric.SchemaUpdate(l.t.Context(), fabric.DropCollection("s"))) }
	for _, drop := range []func(*location){dropInput, (*location).removeDefinition, func(l *location) { l.stop(); dropInput(l); l.start() }} {
		atLocation(t, func(l *location) {
			l.emitProvisional("key", 1)
			drop(l)
			l.advance(5 * time.Second)
			l.stop()
			l.start()
			l.advance(5 * time.Second)
			l.wantRetracted(1)
		})
	}
}
