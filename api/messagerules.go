package api

import (
	"context"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/streamname"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/subscription"
	"github.com/selvedge-db/selvedge/value"
)

// This file applies the rules of roles for rows and fields to messages. A consumer acknowledges the messages that it may not see, so a
// restricted caller uses only subscriptions that it shares with nobody (SubscriptionSpec.RestrictedTo).

// RestrictsReading reports whether the caller sees only some messages or fields of a stream.
func (c *Call) RestrictsReading(name string) bool {
	return c.Rights != nil && c.Rights.RestrictsMessages(c.streamName(name), policy.Read)
}

// RestrictsWriting reports whether the caller may publish only some messages or fields to a stream.
func (c *Call) RestrictsWriting(name string) bool {
	return c.Rights != nil && c.Rights.RestrictsMessages(c.streamName(name), policy.Write)
}

// lastingRights returns the rights and the name under which to judge the messages of a stream for longer than the call.
func (c *Call) lastingRights(name string) (*policy.Rights, string) {
	coll, exists := c.Fabric.FindStream(name)
	if !exists {
		return c.Rights, name
	}
	return c.Rights.Following(streamname.Prefixed(streamname.Bare(coll.Name), coll.Local)), coll.Name
}

// checkRulesApply refuses a restricted caller whose rules cannot select any message of a stream.
func checkRulesApply(c *Call, name string, right policy.Right) error {
	if err := c.Rights.CheckStreamRules(name, right); err != nil {
		if coll, ok := c.Fabric.Collection(name); !ok || coll.Stream != nil { // a consumer that names a collection gets its change feed
			return AsError(err)
		}
	}
	if right == policy.Read && c.Rights.Collection(name).SeesNothing() {
		return Fail(Forbidden, "the roles of the caller show nothing of %s: check the attributes and memberships that their conditions use", quote(name))
	}
	return nil
}

// checkContent refuses a message that the caller may not publish, although it may publish to the stream.
func checkContent(c *Call, name string, m *StreamMessage, retain bool) error {
	if err := checkTriggerForm(c, streamname.Bare(name), m); err != nil || c.Rights == nil {
		return err
	}
	if name = c.streamName(name); !c.Rights.RestrictsMessages(name, policy.Write) {
		return nil
	}
	content, _ := value.Parse(m.Payload, value.DefaultLimits) // other formats have no fields
	return orNil(c.Rights.CheckMessage(name, m.Key, content, retain))
}

// CheckContent checks a message that is published later against the caller's rules for rows and fields.
func (p *Publication) CheckContent(c *Call) error {
	return checkContent(c, p.Stream, &p.StreamMessage, p.Retain)
}

// messageFilter returns nil for a caller who sees all of a stream. The filter may outlive the call.
func (c *Call) messageFilter(name string) delivery.Filter {
	if !c.RestrictsReading(name) {
		return nil
	}
	rights, name := c.lastingRights(name)
	return func(m *delivery.Message) (visible bool, err error) {
		m.Payload, visible, err = rights.RedactMessage(name, string(m.Key), m.Payload)
		return visible, orNil(err)
	}
}

// deliveryFilter is messageFilter for a reader or consumer. The local subscriptions that a member keeps for several locations share
// their dead-letter streams, so it also leaves out the dead letters of the others.
func (c *Call) deliveryFilter(name string) delivery.Filter {
	rules := c.messageFilter(name)
	if c.Fabric.Scope.Region == "" {
		return rules
	}
	if coll, ok := c.Fabric.FindStream(name); !ok || !coll.Local || len(stream.Sources(coll)) == 0 {
		return rules
	}
	outsider := c.calledFrom
	return func(m *delivery.Message) (bool, error) {
		if foreign := stream.IsForeignDeadLetter(m, outsider); foreign || rules == nil {
			return !foreign, nil
		}
		return rules(m)
	}
}

func (c *Call) visibleMessages(v *fabric.View, coll *fabric.Collection) stream.Visible {
	return stream.Visible{View: v, Stream: coll, Filter: c.deliveryFilter(coll.Name)}
}

// wantedBy keeps hidden messages out of a restricted subscription's window, parked messages and dead letters. The subscription can
// outlive the rights of its first consumer. It then wants all messages, and leaves the choice to the filter of each consumer.
func (s Consumers) wantedBy(c *Call, name string) func(*delivery.Message) bool {
	if !c.RestrictsReading(name) {
		return nil
	}
	first := &Call{Identity: c.Identity, Tenant: c.Tenant, FabricName: c.FabricName, Fabric: c.Fabric, Rights: c.Rights, forwarded: c.forwarded}
	rights, name := c.lastingRights(name)
	return func(m *delivery.Message) bool {
		_, visible, err := rights.RedactMessage(name, string(m.Key), m.Payload)
		return visible || err != nil || s.service.CheckRightsUnchanged(first) != nil
	}
}

// credentialOf is creatorOf, but also tells apart the API keys without roles, whose attributes can show them different messages.
func credentialOf(c *Call) string { return creatorOf(c) + c.Identity.KeyID }

// ownsRestricted reports whether a subscription is restricted to the caller's messages.
func ownsRestricted(c *Call, spec *SubscriptionSpec) bool {
	return spec.RestrictedTo == credentialOf(c)
}

// refuseSharedSubscription keeps a restricted caller from the subscriptions that deliver the messages of others.
func refuseSharedSubscription(c *Call, cursor *stream.Cursor, stored *SubscriptionSpec) error {
	if stored == nil || !c.RestrictsReading(cursor.Name) || ownsRestricted(c, stored) {
		return nil
	}
	return Fail(Forbidden, "a role restricts the caller to a part of %s, and the subscription %s delivers other messages: create one with another name",
		quote(cursor.Name), quote(cursor.Subscription))
}

// hideCounts removes hidden messages from the backlog of a subscription that has read up to an offset.
func hideCounts(ctx context.Context, part stream.Visible, upTo subscription.ID, info *SubscriptionInfo) error {
	all, err := stream.CountAfter(part.View, part.Stream, upTo)
	if err != nil {
		return err
	}
	visible, err := part.CountAfter(ctx, upTo)
	info.Backlog += visible - all
	return err
}

// countMessages counts the messages of a stream that the caller sees.
func countMessages(ctx context.Context, c *Call, name string) (int64, error) {
	v, coll, err := openMessages(c, name, policy.Read)
	if err != nil {
		return 0, err
	}
	defer shut(v)
	n, err := c.visibleMessages(v, coll).CountAfter(ctx, subscription.ID{})
	if err != nil {
		return 0, AsError(err)
	}
	return n, c.settle(ctx, v)
}
