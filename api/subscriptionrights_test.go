package api

import (
	"testing"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/streaming"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// Earlier versions stored no creator. The right to write manages such a subscription, and that of an MQTT session stays with its client.
func TestSubscriptionsWithoutCreator(t *testing.T) {
	t.Parallel()
	f, machine := alone(t), env.Real()
	s := &Service{clock: machine.Clock, limits: Limits{}.orDefaults(), streams: streaming.NewBook(machine.Clock)}
	defer s.streams.Close()
	streams := StreamsOf(s)
	callWith := func(role string) *Call {
		builtin, _ := policy.Builtin(role)
		rights, err := policy.Make([]policy.Role{builtin}, value.Object())
		if err != nil {
			t.Fatal(err)
		}
		return &Call{Identity: access.Identity{User: role}, Rights: rights, Fabric: f}
	}
	device := callWith("read")
	session := SessionSubscription(device, "lamp")
	device.OwnSubscription = session
	for _, c := range []struct {
		name    string
		caller  *Call
		allowed bool
	}{
		{"mail", callWith("read"), false}, {"mail", callWith("write"), true},
		{session, callWith("write"), false}, {session, callWith("admin"), true}, {session, device, true},
	} {
		root := &Call{Fabric: f}
		at, _, err := subscriptionOf(root, "s", c.name)
		if err == nil {
			err = streams.declare(t.Context(), root, at, FromLatest, SubscriptionSpec{Type: "exclusive"})
		}
		if err != nil {
			t.Fatal(err)
		}
		_, changed := streams.Subscribe(t.Context(), c.caller, "s", c.name, "", SubscriptionSpec{Type: "failover"})
		_, moved := streams.Seek(t.Context(), c.caller, SeekRequest{Stream: "s", Subscription: c.name, After: FromEarliest})
		cleared := streams.SkipBacklog(t.Context(), c.caller, "s", c.name, FromLatest)
		_, removed := streams.Unsubscribe(t.Context(), c.caller, "s", c.name)
		for i, err := range []error{changed, moved, cleared, removed} {
			if (err == nil) != c.allowed || err != nil && AsError(err).Code != Forbidden {
				t.Errorf("%s by %s, verb %d: %v", c.name, c.caller.Identity.User, i, err)
			}
		}
	}
}
