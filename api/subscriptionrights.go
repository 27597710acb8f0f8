package api

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/stream"
)

// Every use of a subscription needs the right to read its stream. This file has the rules beyond that.

// sessionPrefix begins the names of the subscriptions of MQTT sessions.
const sessionPrefix = "mqtt:"

// SessionSubscription names the subscriptions of an MQTT client. The name
// depends on both the client id and the credential.
func SessionSubscription(c *Call, client string) string {
	sum := sha256.Sum256([]byte(c.Identity.Bearer() + "\x00" + client))
	id := hex.EncodeToString(sum[:])
	if len(client) > 40 || strings.ContainsFunc(client, func(r rune) bool { return r <= ' ' || r > '~' || r == '/' }) {
		return sessionPrefix + id[:40]
	}
	return sessionPrefix + client + ":" + id[:12]
}

// IsSessionSubscription reports whether a name has a form that SessionSubscription gives.
func IsSessionSubscription(name string) bool {
	rest, ok := strings.CutPrefix(name, sessionPrefix)
	colon := strings.LastIndexByte(rest, ':')
	id, _, _ := strings.Cut(rest[colon+1:], outsiderMark)
	return ok && (colon < 0 && len(id) == 40 || colon > 0 && len(id) == 12) && strings.Trim(id, "0123456789abcdef") == ""
}

// creatorOf identifies the caller in a stored subscription. It is a hash, because the identity of a scoped token includes its attributes.
func creatorOf(c *Call) string {
	sum := sha256.Sum256([]byte(c.Identity.Bearer()))
	return hex.EncodeToString(sum[:16])
}

func administersStream(c *Call, stream string) bool {
	return c.Rights.Collection(c.streamName(stream)).Right().Has(policy.Admin)
}

// refuseWorkerSubscription refuses access to the subscription of a function or pipeline, even to administrators: seeking or consuming it would cause messages to
// be handled twice or never. stored is nil for a subscription that does not exist.
func refuseWorkerSubscription(stream, name string, stored *SubscriptionSpec) error {
	switch {
	case stored != nil && stored.Pipeline != "":
		return Fail(SubscriptionInUse, "it belongs to the pipeline %s: drop the pipeline to remove it, or make a subscription of your own", quote(stored.Pipeline)).
			WithHelp("Only the pipeline uses this subscription. DELETE /pipelines/NAME removes both.")
	case strings.HasPrefix(name, trigger.SubscriptionPrefix), strings.HasPrefix(name, pipelinerunner.SubscriptionPrefix) && strings.HasSuffix(stream, pipelinerunner.OutboxSuffix):
		return Fail(Forbidden, "the subscription %s is reserved for a function or pipeline: use another name", quote(name))
	}
	return nil
}

// authorizeManage refuses callers who may not create, change, seek or remove a subscription.
func authorizeManage(c *Call, cursor *stream.Cursor, stored *SubscriptionSpec) error {
	name := cursor.Subscription
	if name == c.OwnSubscription { // a function or pipeline uses its own subscription
		return nil
	}
	if err := refuseWorkerSubscription(cursor.Name, name, stored); err != nil {
		return err
	}
	if err := refuseSharedSubscription(c, cursor, stored); err != nil {
		return err
	}
	switch {
	case stored == nil && IsSessionSubscription(name):
		return Fail(Forbidden, "the subscription %s is reserved for an MQTT session: use another name", quote(name))
	case stored == nil, administersStream(c, cursor.Name), stored.Creator == creatorOf(c):
		return nil
	case stored.Creator != "" || IsSessionSubscription(name):
		return Fail(Forbidden, "another caller created the subscription %s: this needs the right to admin the stream %s; or use a subscription of your own",
			quote(name), quote(cursor.Name))
	case !c.Rights.Collection(cursor.Name).Right().Has(policy.Write):
		return Fail(Forbidden, "the creator of the subscription %s is not known: this needs the right to write the stream %s; or use a subscription of your own",
			quote(name), quote(cursor.Name))
	}
	return nil
}

// authorizeConsume refuses callers who may not receive or acknowledge the messages of a subscription.
func authorizeConsume(c *Call, cursor *stream.Cursor, stored *SubscriptionSpec) error {
	switch {
	case cursor.Subscription == c.OwnSubscription:
		return nil
	case stored != nil && stored.RestrictedTo != "" && !ownsRestricted(c, stored):
		return Fail(Forbidden, "the subscription %s delivers only what its creator may see: use a subscription of your own", quote(cursor.Subscription))
	case stored != nil && (stored.Private || c.RestrictsReading(cursor.Name) || IsSessionSubscription(cursor.Subscription)):
		return authorizeManage(c, cursor, stored)
	}
	return refuseWorkerSubscription(cursor.Name, cursor.Subscription, stored)
}

// maxPatternGroups limits the shared MQTT subscriptions (groups) of a caller who reads a stream only by topic patterns, as they outlive its credential.
const maxPatternGroups = 10

// admitSubscription enforces the limit on a stream's subscriptions of one scope (local or global). Up to the limit every caller is admitted. Beyond it, a
// tenth more is reserved for callers who have created few, and another tenth for administrators, functions and pipelines, so that one caller cannot
// lock out the others. countOwn counts the subscriptions that the caller has created.
func admitSubscription(c *Call, stream string, total, limit int, countOwn func(creator string) (int, error)) error {
	byPatterns := c.Rights.HasTopics() && !c.Rights.MaySubscribe(stream, "#")
	if total < limit && !byPatterns {
		return nil
	}
	own, err := countOwn(creatorOf(c))
	if err != nil {
		return err
	}
	if byPatterns && own >= maxPatternGroups {
		return Fail(TooManyOpen, "the caller has created %d groups in the stream %s, the limit for topic patterns: join an existing group, or have one removed", own, quote(stream)).
			WithHelp("Use an existing subscription, or have an unused one removed.")
	}
	reserve := (limit + 9) / 10
	if total < limit || total < limit+reserve && own < reserve || administersStream(c, stream) && total < limit+2*reserve && own < limit {
		return nil
	}
	return Fail(TooManyOpen, "the stream %s has %d subscriptions, and the caller cannot add one: remove those that nobody uses", quote(stream), total).
		WithHelp("Use an existing subscription, or have an unused one removed.")
}

// admitDeadLetters refuses a subscription whose new dead-letter stream would exceed the tenant's limit on collections.
func (s Streams) admitDeadLetters(c *Call, spec *SubscriptionSpec) error {
	if _, exists := c.Fabric.FindStream(spec.DeadLetter); exists || spec.DeadLetter == "" {
		return nil
	}
	return checkCountLimit(s.service, c, "collections", func() int64 { return collectionsOf(c.Fabric) })
}

// createSubscription runs create, which counts the subscriptions of a stream and adds one. Calls without the admin right are serialised, because
// parallel requests would all see the same count. WhileIdle, given the stream's id in place of a subscription's key, serves as the lock.
func createSubscription(ctx context.Context, c *Call, ref *subscriptionRef, create func() error) error {
	if administersStream(c, ref.Name) {
		return create()
	}
	return ref.coordinator.Subscriptions().WhileIdle(ctx, ref.ID, create)
}
