package pipelinerunner

import (
	"context"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/faults"
	"github.com/selvedge-db/selvedge/compute/outbox"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/errcode"
)

// A pipeline (a streaming SQL program, stored as a Definition) can have sinks that send HTTP requests or run saved queries. They use a
// transactional outbox: their rows are published to the pipeline's outbox stream, so nothing is sent for a transaction that does not
// commit. An outbox.Sender reads that stream through a durable subscription, and makes the calls.

// These prefixes mark the names of saved queries and of signing secrets in a list of sinks. The other entries are hosts, which contain no slash.
const (
	querySinkPrefix = "query/"
	secretPrefix    = "secret/"
)

// outboxSinks lists the hosts that a program sends requests to, the secrets that sign them, and the saved queries that it runs.
func outboxSinks(plan *flow.Plan) (sinks []string) {
	for _, s := range plan.Program.Streams {
		switch u, err := url.Parse(s.Sink.Target); {
		case !s.Output:
		case s.Sink.Kind == pipeline.ToQuery:
			sinks = append(sinks, querySinkPrefix+s.Sink.Target)
		case s.Sink.Kind == pipeline.ToHTTP && err == nil:
			sinks = append(sinks, strings.ToLower(u.Host))
			if s.Sink.Secret != "" {
				sinks = append(sinks, secretPrefix+s.Sink.Secret)
			}
		}
	}
	return sinks
}

// sinks lists the outbox sinks of a stored pipeline: those of its current SQL program, d.Text, and its former sinks. The latter
// appear only in earlier programs, but may still have rows in the outbox.
func (d *Definition) sinks() []string {
	sinks := splitList(d.formerSinks)
	if plan, err := Compile(d.Text); err == nil {
		sinks = append(sinks, outboxSinks(plan)...)
	}
	return sinks
}

// HasOutbox reports whether the pipeline sends requests or runs saved queries.
func (d *Definition) HasOutbox() bool { return len(d.sinks()) > 0 }

// Grant returns the hosts, secrets and saved queries that the messages of the pipeline's outbox may use.
func (d *Definition) Grant() (grant outbox.Grant) {
	for _, sink := range d.sinks() {
		if name, isQuery := strings.CutPrefix(sink, querySinkPrefix); isQuery {
			grant.Queries = append(grant.Queries, name)
		} else if name, isSecret := strings.CutPrefix(sink, secretPrefix); isSecret {
			grant.Secrets = append(grant.Secrets, name)
		} else if sink != retiredSinks {
			grant.Hosts = append(grant.Hosts, sink)
		}
	}
	return grant
}

// outboxSubscription names the subscription of the outbox. The name contains the pipeline's unique id, so a pipeline that is dropped and
// created again does not send the requests of the old one.
func (d *Definition) outboxSubscription() string { return SubscriptionPrefix + d.Name + ":" + d.id }

// outboxStart returns the Unix millisecond at which the subscription of the outbox starts, however late it is created.
func (d *Definition) outboxStart() int64 {
	if since, err := strconv.ParseInt(d.outboxSince, 10, 64); err == nil {
		return since
	}
	return d.DeployedAt
}

// DeclareOutbox creates the outbox subscription for a definition that was just stored. The sender would do that only after some
// seconds, but remains the fallback, because a program can also be replaced during a network partition.
func (d *Definition) DeclareOutbox(ctx context.Context, env compute.Env) {
	if !d.HasOutbox() || !d.Scope.Includes(env.Fabric) {
		return
	}
	from := time.UnixMilli(d.outboxStart()).UTC().Format(time.RFC3339Nano)
	if err := env.DB.Subscribe(ctx, d.Name+OutboxSuffix, d.outboxSubscription(), from); err != nil {
		env.Log.Warn("the outbox of a pipeline has no subscription yet; its sender tries again", "pipeline", d.Name, "error", err)
	}
}

// Deliveries returns the latest attempts of this location to send the requests of the pipeline, the newest first.
func (d *Definition) Deliveries(env compute.Env) []requests.Delivery {
	return env.Deliveries.List(d.outboxSubscription())
}

// FaultOwner describes the pipeline to package faults, which manages its dead letters.
func (d *Definition) FaultOwner() faults.Owner {
	owner := faults.Owner{Kind: faults.Pipeline, Name: d.Name, FaultStream: d.Name + FaultsSuffix, Since: d.createdMs()}
	if d.HasOutbox() {
		owner.OutboxStream = d.Name + OutboxSuffix
	}
	return owner
}

// needsOutbox reports whether a subscription belongs to the pipeline's outbox and is still needed. A program that does not
// compile here is from a later release, and is assumed to need it.
func (d *Definition) needsOutbox(subscription string) bool {
	if subscription != d.outboxSubscription() {
		return false
	}
	_, compileErr := Compile(d.Text)
	return compileErr != nil || d.HasOutbox()
}

// sendOutbox runs the outbox sender until the context ends.
func (r *pipelineRun) sendOutbox(ctx context.Context) {
	d := &r.program.def
	grant := d.Grant()
	sender := outbox.Sender{Env: r.Env, Name: d.Name, Grant: func(context.Context) (outbox.Grant, error) { return grant, nil },
		Consumer: r.Consumer(d.Name+OutboxSuffix, d.outboxSubscription(), d.Name+FaultsSuffix, d.outboxStart()), Inputs: r.program.plan.Inputs,
		AddSources: func(ctx context.Context) error { return d.AddSources(ctx, r.Fabric, r.program.plan.Program) }}
	clearFailure := func() { r.failures.Delete(d.Name + OutboxSuffix) }
	defer clearFailure()
	sender.Consumer.OnHealthy = clearFailure
	compute.Retry(ctx, r.Clock, retryPolicy(), sender.Run, func(err error) {
		if _, exists := r.Fabric.Collection(d.Name + OutboxSuffix); !exists && len(outboxSinks(r.program.plan)) == 0 {
			return // only former sinks are left, so their stream may be dropped
		}
		cause := *errcode.From(err)
		cause.Message = "the rows in " + d.Name + OutboxSuffix + " cannot be sent: " + cause.Message
		r.failures.Store(d.Name+OutboxSuffix, &cause)
		r.Log.Warn("the outbox sender of a pipeline failed and will retry", "pipeline", d.Name, "error", err)
	})
}
