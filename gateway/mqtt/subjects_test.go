package mqtt

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
)

// The devices of these tests sign in with tickets: signed tokens that carry roles and attributes. The role "vehicle" of
// newFleet allows the topics below vehicles/@device, where @device is an attribute of the ticket. The subject of an audit entry
// names the caller by the attribute "user".
func TestAuditLogNamesTheDevice(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newFleet(t)
		for _, attributes := range []string{`{"user":"truck","device":"a"}`, `{"user":7,"device":"b"}`} {
			vehicle{password: b.ticket(attributes, "vehicle")}.connect(b).expectPublish("vehicles/c/x", packets.ErrNotAuthorized)
		}
		entries, err := b.service.AuditLog(t.Context(), b.callAs(rootKey), api.AuditQuery{Limit: 100})
		must(t, err)
		var got []string
		for _, e := range entries {
			if outcome, _ := e.Get("outcome"); outcome.Str() == "refused" {
				subject, _ := e.Get("subject")
				got = append(got, subject.Str())
			}
		}
		if slices.Sort(got); !slices.Equal(got, []string{"ticket/7", "ticket/truck"}) {
			t.Errorf("the refusals have the subjects %q: %v", got, entries)
		}
	})
}

func TestIntegerUserKeepsItsSession(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newFleet(t)
		d := vehicle{password: b.ticket(`{"user":7,"device":"a"}`, "vehicle")}.connect(b)
		d.expectSubscribe("vehicles/a/jobs", 1)
		d.dropConnection()
		if (vehicle{password: b.ticket(`{"user":8,"device":"a"}`, "vehicle")}).connect(b).resumed {
			t.Error("another user gets the session")
		}
		if !(vehicle{password: b.ticket(`{"user":7,"device":"a","firmware":2}`, "vehicle")}).connect(b).resumed {
			t.Error("a ticket with another attribute loses the session")
		}
	})
}

// A ticket without the attribute "user" inherits it from the user who issued it, here root.
func TestTicketInheritsAttributesInPatterns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newFleet(t)
		b.setTopics("vehicle", "users/@user", "vehicles/@device")
		bare, named := vehicle{password: b.ticket(`{}`, "vehicle")}.connect(b), vehicle{password: b.ticket(`{"user":"a"}`, "vehicle")}.connect(b)
		bare.expectPublish("users/root", packets.CodeSuccess)
		bare.expectPublish("vehicles/root", packets.ErrNotAuthorized)
		named.expectPublish("users/a", packets.CodeSuccess)
		named.expectPublish("users/root", packets.ErrNotAuthorized)
	})
}

// A device that has only topic patterns can create at most 10 shared subscriptions, but can join existing ones.
func TestSharedSubscriptionsPerDeviceAreLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newFleet(t)
		a, root := vehicle{password: b.vehicleTicket("a")}.connect(b), b.connect("root", rootKey, 0)
		for i := range 10 {
			a.expectSubscribe("$share/a"+strconv.Itoa(i)+"/vehicles/a/#", 1)
			root.expectSubscribe("$share/root"+strconv.Itoa(i)+"/vehicles/a/#", 1)
		}
		a.expectSubscribe("$share/more/vehicles/a/#", packets.ErrQuotaExceeded.Code)
		vehicle{password: b.vehicleTicket("b")}.connect(b).expectSubscribe("$share/more/vehicles/b/#", 1)
		root.expectSubscribe("$share/more/vehicles/a/#", 1)
		a.expectSubscribe("$share/more/vehicles/a/#", 1)
	})
}
