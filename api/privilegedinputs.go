package api

import (
	"context"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/internal/streamname"
)

// Functions and pipelines can have more rights than a caller. These checks prevent privilege escalation through their input streams or saved queries.

// mayRequest lets only administrators of the fabric publish to a pipeline's outbox (its queue of sink calls), to a function's timers, or to the outgoing HTTP
// requests of a function with secrets. Such a request is sent with the secrets' values.
func mayRequest(c *Call, stream string) error {
	stream = streamname.Bare(stream)
	if name, ok := pipelinerunner.OwnerOf(stream); ok {
		return checkOutboxPublish(c, name, stream)
	}
	if name, ok := strings.CutSuffix(stream, trigger.TimersSuffix); ok {
		return checkTimerPublish(c, name)
	}
	name, ok := strings.CutSuffix(stream, trigger.RequestsSuffix)
	if !ok || c.RequireAdmin() == nil {
		return nil
	}
	fn, err := function.Find(context.Background(), c.Fabric, name)
	if err != nil {
		return checkFunctionLookup(name, stream, err)
	}
	if len(fn.Secrets) > 0 {
		return Fail(Forbidden, "the function %s sends its requests with secrets: publishing one requires the right to admin the fabric %s", quote(name), quote(c.FabricName))
	}
	return nil
}

// checkFunctionLookup refuses a publish after a failed lookup of the stream's function, unless the function does not exist.
func checkFunctionLookup(name, stream string, err error) error {
	switch {
	case errors.Is(err, function.ErrNotFound):
		return nil
	case errors.Is(err, function.ErrVersionNotFound):
		return Fail(Forbidden, "cannot check the right to publish to %s: the active version of the function %s is missing; deploy it again", quote(stream), quote(name))
	}
	return AsError(err)
}

// checkTriggerForm refuses a message that a function would mistake for a timer
// or a tick of its schedule. An administrator may publish one to retry a failed
// message. A function may not, because its caller could choose the message.
func checkTriggerForm(c *Call, stream string, m *StreamMessage) error {
	if !trigger.HasTimerForm(m.EventTime, !m.Properties.IsNull()) || c.RequireAdmin() == nil && !c.InFunction {
		return nil
	}
	reserved := strings.HasSuffix(stream, trigger.TimersSuffix) && function.IsTimerID(m.Key, m.EventTime) // the function may not have reached this location yet
	if name, ok := strings.CutSuffix(stream, trigger.ScheduleSuffix); ok {
		fn, err := function.Find(context.Background(), c.Fabric, name)
		if err != nil {
			return checkFunctionLookup(name, stream, err)
		}
		reserved = fn.Schedule != ""
	}
	if !reserved {
		return nil
	}
	return Fail(Forbidden, "a function would treat the message in %s as a timer or a scheduled run, which only an administrator may publish: leave out eventTime", quote(stream))
}

// checkTimerPublish refuses callers who publish to the timers of a function, unless they administer the fabric.
func checkTimerPublish(c *Call, name string) error {
	if _, used := c.Fabric.Collection(function.Timers); !used || c.RequireAdmin() == nil {
		return nil
	}
	if _, err := function.Find(context.Background(), c.Fabric, name); errors.Is(err, function.ErrNotFound) {
		return nil
	}
	return Fail(Forbidden, "the stream %s has the timers of the function %s: publishing one requires the right to admin the fabric %s",
		quote(name+trigger.TimersSuffix), quote(name), quote(c.FabricName))
}

// checkOutboxPublish lets only administrators of the fabric publish to a pipeline's outbox, reply or Kafka streams. A message in the outbox runs a saved query
// with all rights, or is sent with any method to any path of a sink's host.
func checkOutboxPublish(c *Call, name, stream string) error {
	if c.RequireAdmin() == nil {
		return nil
	}
	d, err := pipelinerunner.Find(c.Fabric, name)
	if err != nil {
		return AsError(err)
	}
	if d != nil && d.Trusts(stream) { // the pipeline assumes that it is the stream's only publisher
		return Fail(Forbidden, "the pipeline %s calls its sinks for the messages of %s: publishing one requires the right to admin the fabric %s",
			quote(name), quote(stream), quote(c.FabricName))
	}
	return nil
}

// A saved query that is a pipeline's sink runs with all rights in the fabric, so only
// administrators of the fabric may decide what it does. A change by another
// caller is refused while a pipeline has the sink. The query also records who
// made such a change, because the change may precede the deployment or be
// concurrent with it.

// mayEditQuery refuses a change of a saved query that is a sink, unless the caller administers the fabric.
func mayEditQuery(c *Call, name string, now int64) error {
	if c.RequireAdmin() == nil {
		return nil
	}
	all, err := pipelinerunner.List(c.Fabric)
	if err != nil {
		return AsError(err)
	}
	for i := range all {
		if (pipelinerunner.Retirement{Fabric: c.Fabric, Now: now}).NeedsQuery(&all[i], name) {
			return Fail(Forbidden, "a pipeline runs the saved query %s with all rights: changing it requires the right to admin the fabric %s", quote(name), quote(c.FabricName))
		}
	}
	return nil
}

// SinkQuery finds a saved query that is to run as a pipeline's output (sink). It refuses one that a caller with limited rights has changed.
func (s *Service) SinkQuery(ctx context.Context, c *Call, name string) (QueryWorker, error) {
	w, err := s.SavedQuery(ctx, c, name)
	if err == nil && w.Editor != "" {
		err = Fail(Forbidden, "the saved query %s cannot be a sink, which has all rights: %s has changed it without the right to admin the fabric. "+
			"Review it, and save its text and parameter again as an administrator", quote(w.Name), quote(w.Editor))
	}
	return w, err
}

// RunSinkQuery runs the query that SinkQuery finds.
func (s *Service) RunSinkQuery(ctx context.Context, c *Call, name string, r *QueryRequest) (Batch, error) {
	w, err := s.SinkQuery(ctx, c, name)
	if err != nil {
		return Batch{}, err
	}
	return runSaved(ctx, s, c, &w, r)
}
