package fabric

import (
	"cmp"
	"context"

	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/internal/tracing"
)

// A commit stores its trace context with the messages and events that it publishes. One transaction can do the work of several traces,
// as when a function handles a batch. So each write has a cause, and the commit has a span in the trace of each cause.

// cause identifies the span that caused a write: 0 is the span in the commit's context, and n the nth span passed to Tx.CausedBy.
type cause int32

// commitSpans has the spans of a commit by cause. It is nil if the commit is not traced.
type commitSpans []*tracing.Span

func startCommitSpans(ctx context.Context, causes []*tracing.Span) commitSpans {
	caller := tracing.FromContext(ctx)
	if caller == nil && len(causes) == 0 {
		return nil
	}
	spans := append(commitSpans{caller}, causes...)
	for i, parent := range spans {
		spans[i] = parent.Child(tracing.Internal, "commit", "")
	}
	return spans
}

func (s commitSpans) end(err error) {
	var code Code
	if s != nil && err != nil {
		code = cmp.Or(CodeOf(err), Failed)
	}
	for _, span := range s {
		span.End(string(code))
	}
}

// attachTraces adds trace contexts to a batch.
func (s commitSpans) attachTraces(batch []byte, causes causeRuns) []byte {
	if s == nil {
		return batch
	}
	var runs []messages.TraceRun
	if s[0] != nil {
		runs = append(runs, messages.TraceRun{Trace: s[0].Context()})
	}
	for _, run := range causes {
		runs = append(runs, messages.TraceRun{From: run.from, Trace: s[run.cause].Context()})
	}
	return messages.WithTraces(batch, runs)
}

// causeRuns lists where the cause changes among the messages of a batch. Messages before the first run have the cause 0.
type causeRuns []causeRun

type causeRun struct {
	from  int
	cause cause
}

// add records that c is the cause of the messages that start at index from.
func (r causeRuns) add(from int, c cause) causeRuns {
	if len(r) == 0 && c == 0 || len(r) > 0 && r[len(r)-1].cause == c {
		return r
	}
	return append(r, causeRun{from, c})
}
