package api

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/compute/worker"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// The rows of a sink of the type http are requests in a stream, which the transaction of their step publishes. A messenger sends each until it is
// answered, as for functions. Those of the type query-worker are there as well, and the messenger runs their queries.

// pipelineMessenger sends the requests of a pipeline. It is for package worker.
type pipelineMessenger struct {
	inbox
	pipe  *piping
	sends []string // see sendsOf
}

// queryMark stands before the name of a saved query among hosts. No host has it.
const queryMark = "query/"

// sendsOf lists the hosts to which the messenger of a program sends requests, and the saved queries that it runs.
func sendsOf(plan *flow.Plan) (out []string) {
	for _, s := range plan.Program.Streams {
		switch u, err := url.Parse(s.Sink.To); {
		case !s.Output:
		case s.Sink.Kind == pipeline.ToQuery:
			out = append(out, queryMark+s.Sink.To)
		case s.Sink.Kind == pipeline.ToHTTP && err == nil:
			out = append(out, strings.ToLower(u.Host))
		}
	}
	return out
}

// mayCallSinks refuses callers who publish to the requests of a pipeline, unless they administer the fabric: a message there runs a saved query with all
// rights, or is sent with any method to any path of a sink's host.
func mayCallSinks(c *Call, name string) error {
	if administers(c) == nil {
		return nil
	}
	d, _, err := findPipeline(c.Fabric, name)
	if err != nil {
		return AsError(err)
	}
	if d != nil && d.sendsRequests() {
		return Fail(Forbidden, "the pipeline %s calls its sinks for the messages of %s: to publish one takes the right to admin the fabric %s",
			quote(name), quote(name+pipelineRequests), quote(c.FabricName))
	}
	return nil
}

// formerSends gives those of sinks that earlier programs had and that may have rows to be sent.
func (d *deployed) formerSends() []string {
	if d.sends == "" {
		return nil
	}
	return strings.Split(d.sends, ",")
}

// sendFor notes the hosts and queries that only the program before has. They get the rows that are stored.
func (d *deployed) sendFor(before *deployed, next *flow.Plan) {
	former := before.formerSends()
	if old, err := planOf(before.text); err == nil {
		former = append(former, sendsOf(old)...)
	}
	named := sendsOf(next)
	former = slices.DeleteFunc(former, func(one string) bool { return slices.Contains(named, one) })
	slices.Sort(former)
	d.sends = strings.Join(slices.Compact(former), ",")
}

// sendsRequests tells whether a pipeline needs its messenger.
func (d *deployed) sendsRequests() bool {
	plan, err := planOf(d.text)
	return d.sends != "" || err == nil && len(sendsOf(plan)) > 0
}

// endFormer ends what is kept for former sinks, once everything that earlier programs had to send is sent. It gives locations time to hear of the deployment.
func (w *piping) endFormer(ctx context.Context) {
	for w.sends != "" && env.Sleep(ctx, w.service.clock, formerPace) == nil {
		upto := fabric.PublishedUpto(w.call.Fabric, 0).Millis()
		info, err := w.Subscription(ctx, w.call, w.name+pipelineRequests, w.messenger().subscription)
		if err != nil || info.Backlog > 0 || upto < w.at+formerPace.Milliseconds() {
			continue
		}
		change := fabric.NewWrite(fabric.Update, PipelinesCollection, w.name, value.Object(value.Member{Name: "sends", Value: value.String("")}))
		if _, err := w.call.Fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{change}}); err == nil {
			return // all locations look at their pipelines again
		}
	}
}

const formerPace = time.Minute

// messenger has a subscription of its own each time that the pipeline is made.
func (w *piping) messenger() *pipelineMessenger {
	return &pipelineMessenger{pipe: w, inbox: inbox{service: w.service, fabric: w.call.Fabric, tenant: w.call.Tenant, name: w.call.FabricName,
		stream: w.name + pipelineRequests, subscription: pipelinePrefix + w.name + ":" + w.id, faults: w.name + pipelineFaults, since: w.at}}
}

// sendRequests sends requests until the context ends.
func (w *piping) sendRequests(ctx context.Context) {
	m := w.messenger()
	m.sends = append(sendsOf(w.plan), w.formerSends()...)
	for ctx.Err() == nil {
		err := worker.Run(ctx, m, 1)
		if m.release(); ctx.Err() != nil || AsError(err).Code == ShuttingDown {
			return
		}
		w.service.pipelines.log.Warn("a pipeline sends no requests, and goes on later", "pipeline", w.name, "fabric", w.call.FabricName, "error", err)
		if env.Sleep(ctx, w.service.clock, pipelineRest) != nil {
			return
		}
	}
}

// Handle is for package worker.
func (m *pipelineMessenger) Handle(ctx context.Context, messages []StreamMessage) error {
	one := &messages[0]
	content, err := value.Parse(one.Payload, value.DefaultLimits)
	if err != nil {
		return Fail(BadParameter, "the message is no request: %v", err)
	}
	if name, some := content.Get("worker"); some {
		return m.runQuery(ctx, messages, name.Str(), content)
	}
	r, err := requests.Stored(content)
	if err != nil {
		return Fail(BadParameter, "the message is no request: %v", err)
	}
	if !r.Granted(m.sends) {
		return Fail(Forbidden, "no sink of the pipeline sends requests to this host")
	}
	answer, err := m.service.functions.sender.Send(ctx, &r, m.pipe.name+"/"+one.ID)
	if err == nil && !answer.Accepted() {
		err = refusedSinkRequest(&answer)
	}
	if err != nil {
		return err
	}
	return unavailable(m.commit(ctx, messages, func(ctx context.Context, c *Call, done handled) error {
		_, err := step(ctx, m.service, c, done, func() error { return nil })
		return err
	}))
}

// refusedSinkRequest is the error for an answer that a repeat would not change.
func refusedSinkRequest(answer *requests.Answer) error {
	e := Fail(BadParameter, "")
	e.Message = fmt.Sprintf("the request of the sink was answered with %d, which is not tried again%s", answer.Status, answer.Redirect())
	if len(answer.Body) > 0 {
		e.Message += fmt.Sprintf("; the body of the answer is %.200q", answer.Body)
	}
	return e
}

// runQuery runs a saved query, and acknowledges the message in the same transaction.
func (m *pipelineMessenger) runQuery(ctx context.Context, messages []StreamMessage, name string, content value.Value) error {
	if !slices.Contains(m.sends, queryMark+name) {
		return Fail(Forbidden, "no sink of the pipeline runs the query %s", quote(name))
	}
	parameters, _ := content.Get("parameters")
	return unavailable(m.commit(ctx, messages, func(ctx context.Context, c *Call, done handled) error {
		_, err := step(ctx, m.service, c, done, func() error {
			fabric.CausedBy(c.joined.state.Tx(), depthAt(&messages[0])) // the row has counted this pipeline
			return runSinkQuery(ctx, m.service, c, name, &QueryRequest{Bind: parameters, BatchSize: QueryBatch, TTL: QueryTTL})
		})
		return err
	}))
}

// Failed is for package worker. What cannot be sent goes to the stream of faults.
func (m *pipelineMessenger) Failed(ctx context.Context, one StreamMessage, why error) error {
	if errors.Is(why, requests.ErrLater) && one.Failed+1 < sendAttempts {
		return m.fail(&one)
	}
	text := why.Error()
	if e := (*Error)(nil); errors.As(why, &e) {
		text = e.Message
	}
	fault := value.Object(value.Member{Name: "error", Value: value.String(text)}, value.Member{Name: "event", Value: messageEvent(m.stream, &one)},
		value.Member{Name: "pipeline", Value: value.String(m.pipe.name)})
	return m.giveUp(ctx, &one, value.AppendJSON(nil, fault))
}
