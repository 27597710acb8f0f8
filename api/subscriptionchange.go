package api

import (
	"cmp"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/stream"
)

// SubscriptionChange edits a subscription's settings (its declaration). It gets the stored ones, or empty ones for a new subscription, and may run more than once.
type SubscriptionChange func(*SubscriptionSpec)

const deadLetterSuffix = "-DLQ"

// DefaultDeadLetter names the dead-letter stream of a subscription that declares none.
func DefaultDeadLetter(streamName, subscription string) string {
	subscription, _, _ = strings.Cut(subscription, outsiderMark)
	if name, kind := SplitStreamKind(streamName); kind != AnyStream {
		streamName = name + "-" + string(kind)
	}
	return strings.ReplaceAll(streamName, ":", "-") + "-" + subscription + deadLetterSuffix
}

// applySpecChange returns the declaration after a change, if it is valid and the caller may make it. Every consumer may repeat the stored declaration.
// stored is nil for a subscription that does not exist.
func applySpecChange(c *Call, cursor *stream.Cursor, stored *SubscriptionSpec, change SubscriptionChange) (SubscriptionSpec, error) {
	before := SubscriptionSpec{Creator: cmp.Or(c.subscriber, creatorOf(c))}
	if stored != nil {
		before = *stored
	} else if c.RestrictsReading(cursor.Name) {
		before.Private, before.RestrictedTo = true, credentialOf(c)
	} else {
		before.Private = c.Has(edition.PrivateSubscriptions)
	}
	spec := before
	change(&spec)
	spec.Creator, spec.RestrictedTo = before.Creator, before.RestrictedTo
	spec.Normalize()
	if spec.RestrictedTo != "" && (!spec.Private || spec.Scope == ScopeGlobal) {
		return spec, Fail(Forbidden, "the subscription of a caller who sees only a part of %s must be private and local: leave out private and scope", quote(cursor.Name))
	}
	if stored != nil && spec == before {
		return spec, authorizeConsume(c, cursor, stored)
	}
	if stored != nil && spec.Pipeline != before.Pipeline && before.Pipeline == "" {
		return spec, Fail(BadParameter, "%s has a subscription %s that is not the pipeline's: remove it first, or use another name", quote(cursor.Name), quote(cursor.Subscription))
	}
	// A dead-letter stream that the change leaves as it was is cleared in two cases. Without a limit on attempts there are no dead letters.
	// And if it is the default stream, checkDeadLetter must fill it in again: it would require the right to write a stream that the spec names.
	if spec.DeadLetter == before.DeadLetter && (spec.Attempts == 0 || spec.DeadLetter == DefaultDeadLetter(LastingName(c.Fabric, cursor.Name), cursor.Subscription)) {
		spec.DeadLetter = ""
	}
	if err := spec.Validate(cursor.Subscription); err != nil {
		return spec, err
	}
	if err := checkDeadLetter(c, cursor, &spec); err != nil {
		return spec, err
	}
	if stored != nil && spec == before {
		return spec, authorizeConsume(c, cursor, stored)
	}
	return spec, authorizeManage(c, cursor, stored)
}

// checkDeadLetter fills in the default dead-letter stream, and refuses one that the caller may not write to.
func checkDeadLetter(c *Call, cursor *stream.Cursor, spec *SubscriptionSpec) error {
	switch target := stream.DeadLetterName(c.Fabric, spec); {
	case spec.Attempts == 0:
		return nil
	case spec.DeadLetter == "":
		spec.DeadLetter = DefaultDeadLetter(LastingName(c.Fabric, cursor.Name), cursor.Subscription)
	case c.Rights != nil && !c.Rights.Collection(c.streamName(target)).Right().Has(policy.Write):
		return AsError(policy.Missing(policy.Write, spec.DeadLetter))
	case !CanPublish(c, target):
		return Fail(Forbidden, "a role restricts what the caller publishes to %s, and dead letters are not checked: leave out deadLetter", quote(spec.DeadLetter))
	}
	if err := mayRequest(c, spec.DeadLetter); err != nil { // protects the outboxes, request streams and timer streams of functions and pipelines
		return err
	}
	name, target := spec.DeadLetter, stream.DeadLetterName(c.Fabric, spec)
	if _, exists := c.Fabric.FindStream(name); exists { // it can be stored with the prefix of its kind
		name, _ = SplitStreamKind(name)
	}
	if err := checkName("dead-letter stream", name, false); err != nil {
		return AsError(err).WithHelp("Set `deadLetter` to a valid name of a stream. Its default is STREAM-SUBSCRIPTION-DLQ.")
	}
	if coll, ok := c.Fabric.FindStream(spec.DeadLetter); ok && coll.Stream == nil || c.Fabric.Schema().SameStream(target, cursor.Name) {
		return Fail(BadParameter, "deadLetter %s: want another stream, or one that does not exist yet", quote(spec.DeadLetter))
	}
	if coll, ok := parentOf(c.Fabric).Collection(spec.DeadLetter); ok && (coll.Placement != nil || c.Fabric.Scope.Region != "") {
		return Fail(WrongScope, "deadLetter %s: dead letters must stay in the scope of their subscription", quote(spec.DeadLetter)).
			WithHelp("Leave `deadLetter` out, or choose a name that the fabric does not have.")
	}
	return checkDeadLetterStream(c, target)
}
