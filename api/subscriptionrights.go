package api

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
)

// Every use of a subscription needs the right to read its stream. This file has the rules beyond that.

// sessionPrefix begins the names of the subscriptions of MQTT sessions.
const sessionPrefix = "mqtt:"

// SessionSubscription names the subscriptions of an MQTT client. The same client id has another name under another credential.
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
	id := rest[colon+1:]
	return ok && (colon < 0 && len(id) == 40 || colon > 0 && len(id) == 12) && strings.Trim(id, "0123456789abcdef") == ""
}

// creatorOf identifies the caller in a stored subscription. It is a hash, because the identity of a ticket includes its attributes.
func creatorOf(c *Call) string {
	sum := sha256.Sum256([]byte(c.Identity.Bearer()))
	return hex.EncodeToString(sum[:16])
}

func administersStream(c *Call, stream string) bool {
	return c.Rights.Collection(stream).Right().Has(policy.Admin)
}

// declaration reads the stored declaration of the local or global subscription. It is nil when there is neither.
func (s *storedStream) declaration() (*SubscriptionSpec, error) {
	local := storedStream{fabric: s.fabric, core: s.core, name: s.name, id: s.id, subscription: s.subscription}
	found, err := local.load()
	if err != nil || found {
		return &local.record.SubscriptionSpec, streamError(err)
	}
	g, err := globalOf(&local)
	if g == nil {
		return nil, streamError(err)
	}
	return &g.spec, streamError(err)
}

// notOfWorker refuses the subscription of a function or pipeline, even to administrators: a message that they moved or took would be
// handled twice or never. stored is nil for a subscription that does not exist.
func notOfWorker(stream, name string, stored *SubscriptionSpec) error {
	switch {
	case stored != nil && stored.Pipeline != "":
		return Fail(SubscriptionInUse, "it is that of the pipeline %s: drop the pipeline to remove it, or make a subscription of your own", quote(stored.Pipeline)).
			WithHelp("Only the pipeline uses this subscription. DELETE /pipelines/NAME removes both.")
	case strings.HasPrefix(name, functionPrefix), strings.HasPrefix(name, pipelinePrefix) && strings.HasSuffix(stream, pipelineRequests):
		return Fail(Forbidden, "the subscription %s is reserved for a function or pipeline: use another name", quote(name))
	}
	return nil
}

// mayManage refuses callers who may not create, change, move or remove a subscription.
func mayManage(c *Call, at *storedStream, stored *SubscriptionSpec) error {
	name := at.subscription
	if name == c.OwnSubscription {
		return nil
	}
	if err := notOfWorker(at.name, name, stored); err != nil {
		return err
	}
	switch {
	case stored == nil && IsSessionSubscription(name):
		return Fail(Forbidden, "the subscription %s is reserved for an MQTT session: use another name", quote(name))
	case stored == nil, administersStream(c, at.name), stored.Creator == creatorOf(c):
		return nil
	case stored.Creator != "" || IsSessionSubscription(name):
		return Fail(Forbidden, "another caller created the subscription %s: this needs the right to admin the stream %s; or use a subscription of your own",
			quote(name), quote(at.name))
	case !c.Rights.Collection(at.name).Right().Has(policy.Write):
		return Fail(Forbidden, "the creator of the subscription %s is not known: this needs the right to write the stream %s; or use a subscription of your own",
			quote(name), quote(at.name))
	}
	return nil
}

// mayConsume refuses callers who may not receive or acknowledge the messages of a subscription.
func mayConsume(c *Call, at *storedStream, stored *SubscriptionSpec) error {
	switch {
	case at.subscription == c.OwnSubscription:
		return nil
	case stored != nil && (stored.Private || IsSessionSubscription(at.subscription)):
		return mayManage(c, at, stored)
	}
	return notOfWorker(at.name, at.subscription, stored)
}

// subscriptionFor is subscriptionOf for a caller that has to pass mayManage or mayConsume. A subscription that does not exist passes: the
// verb reports that.
func subscriptionFor(c *Call, stream, name string, may func(*Call, *storedStream, *SubscriptionSpec) error) (*storedStream, string, error) {
	at, key, err := subscriptionOf(c, stream, name)
	if err != nil || name == c.OwnSubscription {
		return at, key, err
	}
	stored, err := at.declaration()
	if err == nil && stored != nil {
		err = may(c, at, stored)
	}
	return at, key, err
}

// admitSubscription refuses one more subscription of a stream that has so many of that scope. Up to the limit every caller is admitted.
// Beyond it, a tenth more is for callers who have created few, and another tenth for administrators and workers, so that one
// caller cannot lock out the others. countOwn counts those that the caller has created.
func admitSubscription(c *Call, stream string, all, limit int, countOwn func(creator string) (int, error)) error {
	if all < limit {
		return nil
	}
	own, err := countOwn(creatorOf(c))
	if err != nil {
		return err
	}
	reserve := (limit + 9) / 10
	if all < limit+reserve && own < reserve || administersStream(c, stream) && all < limit+2*reserve && own < limit {
		return nil
	}
	return Fail(TooManyOpen, "the stream %s has %d subscriptions, and the caller cannot add one: remove those that nobody uses", quote(stream), all)
}

// admitDeadLetters refuses a declaration whose dead-letter stream would be one collection more than the plan of the tenant allows.
func (s Streams) admitDeadLetters(c *Call, spec *SubscriptionSpec) error {
	if _, exists := c.Fabric.Collection(spec.DeadLetter); exists || spec.DeadLetter == "" {
		return nil
	}
	return oneMore(s.service, c, "collections", func() int64 { return collectionsOf(c.Fabric) })
}

// createSubscription runs create, which counts the subscriptions of a stream and adds one. Callers without admin take turns, because
// parallel requests would all see the same count.
func (s Streams) createSubscription(ctx context.Context, c *Call, at *storedStream, create func() error) error {
	if administersStream(c, at.name) {
		return create()
	}
	return s.service.streams.Alone(ctx, strings.Join([]string{c.Tenant, c.FabricName, at.id}, "\x00"), create)
}
