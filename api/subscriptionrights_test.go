package api

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// Earlier versions stored no creator. Any writer may manage such a subscription, unless it belongs to an MQTT session: then only that client or an admin may.
func TestSubscriptionsWithoutCreator(t *testing.T) {
	t.Parallel()
	f, machine := openSingleLocation(t), env.Real()
	coordinator := partition.Start(partition.Config{Clock: machine.Clock, Rand: machine.Rand})
	defer coordinator.Stop()
	s := &Service{clock: machine.Clock, limits: Limits{}.orDefaults(), delivery: func(string, string) (*partition.Coordinator, error) { return coordinator, nil }}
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
		at, err := streams.locate(root, "s", c.name)
		if err == nil {
			err = streams.storeLocal(t.Context(), root, at.Cursor, FromLatest, SubscriptionSpec{Type: "exclusive"})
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

// openSingleLocation opens a fabric that has one location and the stream s.
func openSingleLocation(t *testing.T) *fabric.Fabric {
	f, err := fabric.Open(fabric.Config{Name: "f", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	if err := f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "fra"}); err != nil {
		t.Fatal(err)
	}
	spec := fabric.CollectionSpec{Name: "s", Type: fabric.DocumentCollection, Stream: &fabric.StreamSpec{Retention: time.Hour}}
	if _, err := f.CreateCollection(t.Context(), spec, nil); err != nil {
		t.Fatal(err)
	}
	return f
}
