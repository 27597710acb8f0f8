package pipelinerunner

import (
	"context"
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// These programs are only parsed.
const (
	programWithoutSink = "@App:name('p') CREATE STREAM s (v LONG); INSERT INTO t SELECT v FROM s;"
	programWithSink    = programWithoutSink + "CREATE SINK k WITH (type = 'kafka', bootstrap.servers = '127.0.0.1:1', topic = 'out') (v LONG); INSERT INTO k SELECT v FROM s;"
)

type failingBacklog struct {
	compute.Database
	err error
}

func (b failingBacklog) Backlog(context.Context, string, string) (int64, error) { return 0, b.err }

// A deployment that removes a Kafka sink fails if the sink's backlog cannot be read, unless its outbox stream was dropped.
func TestSinkRemovalFailsIfBacklogIsUnreadable(t *testing.T) {
	t.Parallel()
	busy, dropped := errcode.Fail(errcode.Overloaded, "busy"), errcode.Fail(errcode.CollectionNotFound, "dropped")
	for cause, want := range map[error]error{busy: busy, dropped: nil} {
		err := DeclareLinks(t.Context(), failingBacklog{err: cause}, &Definition{Text: programWithoutSink}, &Definition{Text: programWithSink}, nil)
		if !errors.Is(err, want) {
			t.Errorf("after %v: got %v, want %v", cause, err, want)
		}
	}
}

// A Kafka sink that a deployment removes may still have unsent rows. Its subscription is therefore declared again, from the
// time of the previous deployment. It is no error if the stream that buffered those rows was dropped.
func TestAFormerSinkGetsItsSubscriptionBack(t *testing.T) {
	t.Parallel()
	busy, dropped := errcode.Fail(errcode.Overloaded, "busy"), errcode.Fail(errcode.CollectionNotFound, "dropped")
	previous := &Definition{Text: programWithSink, DeployedAt: 1000}
	next := &Definition{Text: programWithoutSink, earlierProgramsJSON: value.Array(value.String(programWithSink)).String()}
	for cause, want := range map[error]error{nil: nil, busy: busy, dropped: nil} {
		start := ""
		err := DeclareLinks(t.Context(), nil, next, previous, func(_, _, from string) error { start = from; return cause })
		if !errors.Is(err, want) || start != "1970-01-01T00:00:01Z" {
			t.Errorf("after %v: subscribed from %q with %v, want %v", cause, start, err, want)
		}
	}
}
