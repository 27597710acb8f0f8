package pipelinerunner

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/outbox"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/value"
)

// httpSinks returns the http sinks of some programs, except for those that a later version wrote.
func httpSinks(texts ...string) (sinks []*pipeline.Stream) {
	for _, text := range texts {
		if program, err := pipeline.Read(text); err == nil {
			sinks = append(sinks, program.Streams...)
		}
	}
	return slices.DeleteFunc(sinks, func(s *pipeline.Stream) bool { return !s.Output || s.Sink.Kind != pipeline.ToHTTP })
}

// updateRequest builds a failed request again with the current options of its sink, because an operator corrects the sink and then retries
// its faults. The idempotency key stays. In case of doubt, so does the whole request.
func updateRequest(content value.Value, current, earlier []*pipeline.Stream) value.Value {
	old, err := requests.Stored(content.Without(outbox.CallMember))
	if err != nil {
		return content // it runs a saved query
	}
	call, isCall := content.Get(outbox.CallMember)
	row, _ := call.Get("row")
	if !isCall {
		row, _ = value.Parse(old.Body, value.DefaultLimits) // a GET has no body, which gives null
	}
	source := sourceSink(&old, row, slices.Concat(current, earlier))
	i := slices.IndexFunc(current, func(s *pipeline.Stream) bool { return source != nil && s.Name == source.Name })
	if i < 0 || !canSend(current[i], row) {
		return content
	}
	sink := current[i].Sink
	sink.KeyField = source.Sink.KeyField
	next, err := sinkRequest(&sink, row)
	if err != nil {
		return content
	}
	if next.Reply = old.Reply; isCall {
		return next.Value().With(outbox.CallMember, call)
	}
	return next.Value()
}

// sourceSink returns the sink that makes a request from a row, because a stored request does not name it. It returns nil unless all such
// sinks have the same name.
func sourceSink(r *requests.Request, row value.Value, sinks []*pipeline.Stream) (source *pipeline.Stream) {
	head := func(r *requests.Request) string { return r.Value().Without("body").Without("reply").String() }
	want := head(r)
	for _, s := range sinks {
		if made, err := sinkRequest(&s.Sink, row); err != nil || head(&made) != want {
			continue
		}
		if source != nil && source.Name != s.Name {
			return nil
		}
		source = s
	}
	return source
}

// canSend reports whether a row has what the URL and the body of a sink need.
func canSend(s *pipeline.Stream, row value.Value) bool {
	return (row.Kind() == value.KindObject || s.Sink.Method == "GET") && !slices.ContainsFunc(s.Fields, func(f pipeline.Field) bool {
		_, found := row.Get(f.Name)
		return !found && strings.Contains(s.Sink.Target, "{{"+f.Name+"}}")
	})
}
