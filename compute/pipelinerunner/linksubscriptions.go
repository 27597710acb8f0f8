package pipelinerunner

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// A pipeline is a streaming SQL job. Each of its sources and sinks in another system is buffered in a stream of this database (Stream.Target).
// A task called a link copies between that stream and that system, and stores its progress in a subscription (a durable consumer) of
// the stream. This file creates and removes those subscriptions.
//
// A deployment first creates the subscriptions, so it can leave them behind if it fails. It then stores the Definition, which has
// the SQL text (the program) and a bounded history of earlier programs. A sink that was removed may still have unsent rows, so it
// keeps its link while a program in that history declares it.

// maxDeploymentTime is an upper bound of the time that a deployment takes from creating its subscriptions to storing its definition.
const maxDeploymentTime = 30 * time.Minute

// linkSubscription names the subscriptions of the pipeline's links. A pipeline that is dropped and created again gets new ones.
func (d *Definition) linkSubscription() string {
	return SubscriptionPrefix + d.Name + linkInfix + d.tag()
}

// linkChange is the replacement of one definition by another, as it affects links. Either may be nil.
type linkChange struct{ from, to *Definition }

func (c linkChange) added() []*pipeline.Stream { return linkChange{c.to, c.from}.removed() }

// removed returns the links that c.from has and c.to lacks. While the pipeline exists, a sink counts as removed only when
// neither the current program nor any in the history declares it. Until then it keeps its subscription, because another
// location may add the sink again at any moment.
func (c linkChange) removed() []*pipeline.Stream {
	if c.from == nil {
		return nil
	}
	links := slices.Concat(c.from.links())
	if len(links) == 0 || c.to == nil || c.to.tag() != c.from.tag() {
		return links
	}
	kept := slices.Concat(c.to.links())
	return slices.DeleteFunc(links, func(s *pipeline.Stream) bool { return hasTarget(kept, s.Target) })
}

// DeclareLinks calls subscribe for each link of a new definition. It fails if a sink has unsent rows, and this deployment would
// push the last program that declares the sink out of the history.
func DeclareLinks(ctx context.Context, db compute.Database, d, previous *Definition, subscribe func(stream, name, from string) error) error {
	change := linkChange{previous, d}
	for _, s := range change.removed() {
		if !s.Output {
			continue
		}
		backlog, err := db.Backlog(ctx, s.Target, d.linkSubscription())
		if err != nil && !isDropped(err) {
			return err
		}
		if backlog > 0 {
			return errcode.Fail(errcode.ResourceLimit, "%d rows wait for the sink %s, and the pipeline cannot keep its earlier program any longer: "+
				"add the sink again, or drop the stream %s to discard them", backlog, s.Name, s.Target)
		}
	}
	added := change.added()
	current := linkedStreams(d.Text)
	for _, s := range slices.Concat(d.links()) {
		from := stream.FromLatest
		// If the subscription of an existing link has to be recreated, include the rows that the previous program wrote.
		if !hasTarget(added, s.Target) {
			// outboxStart is later only if the pipeline lost its input subscription and got new start positions (MoveLostStarts).
			since := max(previous.DeployedAt, previous.outboxStart())
			from = time.UnixMilli(since).UTC().Format(time.RFC3339Nano)
		}
		if err := subscribe(s.Target, d.linkSubscription(), from); err != nil && (hasTarget(current, s.Target) || !isDropped(err)) {
			return err
		}
	}
	return nil
}

// isDropped reports whether an error says that a stream or its subscription is gone.
func isDropped(err error) bool {
	code := errcode.From(err).Code
	return code == errcode.CollectionNotFound || code == errcode.CollectionType || code == errcode.SubscriptionNotFound
}

// ReleaseLinks removes the subscriptions of links that a definition has and its successor lacks. Either may be nil.
func ReleaseLinks(ctx context.Context, db compute.Database, d, next *Definition) (err error) {
	for _, s := range (linkChange{d, next}).removed() {
		err = errors.Join(err, db.Unsubscribe(ctx, s.Target, d.linkSubscription()))
	}
	return err
}

// ReleaseUnusedLinks undoes DeclareLinks if the deployment has failed, even if ctx is canceled.
func ReleaseUnusedLinks(ctx context.Context, env compute.Env, d *Definition) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitTimeout)
	defer cancel()
	all, complete, err := listComplete(env.Fabric) // incomplete while the fabric is being copied from another location
	if complete && !slices.Contains(all, *d) {
		var stored *Definition
		if i := slices.IndexFunc(all, func(other Definition) bool { return other.Name == d.Name }); i >= 0 {
			stored = &all[i]
		} else if d.incarnation > 0 && !isSoleWriter(env.Fabric) {
			return // a concurrent first deployment shares the subscriptions; if there is none, removeObsoleteLinks removes them
		}
		err = ReleaseLinks(ctx, env.DB, d, stored)
	}
	if err != nil {
		env.Log.Warn("a failed deployment leaves the subscriptions of its links behind", "pipeline", d.Name, "error", err)
	}
}

// isObsoleteLink reports whether a subscription belongs to a link whose pipeline was dropped or never stored. all must include
// every definition that any location stored before upto, in Unix milliseconds.
func (r *Runner) isObsoleteLink(s compute.SubscriptionID, all []Definition, upto int64) bool {
	name, _ := pipeline.ConnectorOwner(s.Stream)
	tag, isLink := strings.CutPrefix(s.Name, SubscriptionPrefix+name+linkInfix)
	if !isLink || slices.ContainsFunc(all, func(d Definition) bool { return d.linkSubscription() == s.Name }) {
		return false
	}
	declared, err := partition.Lookup(stream.NewLog(r.cfg.Fabric, s.Stream, ""), s.Name)
	if err != nil || declared == nil || declared.Spec.Pipeline == "" { // a user may have chosen such a name
		return false
	}
	since, _ := strconv.ParseInt(tag, 10, 64) // 0 if an older release created the pipeline
	if _, numbered := catalog.ParseTag(tag); numbered {
		since = declared.StoredAt().Time.Millis()
	}
	return upto >= since+maxDeploymentTime.Milliseconds()
}
