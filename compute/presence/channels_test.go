package presence_test

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/presence"
	"github.com/selvedge-db/selvedge/compute/room"
	"github.com/selvedge-db/selvedge/internal/env"
)

func subscribe(t *testing.T, r *presence.Rooms, to ...presence.Subscription) *presence.Subscriber {
	t.Helper()
	s := r.NewSubscriber()
	t.Cleanup(s.Close)
	if err := s.Subscribe(to); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestChannelsAndRoomsAreApart(t *testing.T) {
	t.Parallel()
	var sent [][]byte
	fra := presence.New("fra", env.Real(), func(_ string, frame []byte) error {
		sent = append(sent, frame)
		return nil
	})
	syd := presence.New("syd", env.Real(), func(string, []byte) error { return nil })
	fra.SetPeers(map[string]bool{"syd": true})
	syd.SetPeers(map[string]bool{"fra": true})
	const name = "s/\xff"
	to := presence.Subscription{Name: "s/*", IsPattern: true}
	s := subscribe(t, syd, to)
	guest, err := syd.Enter("s/r", nil, false)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := guest.Next(t.Context()); err != nil {
		t.Fatal(err)
	}
	sent = nil
	fra.Publish(name, "\x00\xfe", false)
	fra.Publish("s/r", "1", false)
	fra.Publish(name, "stays here", true)
	for _, frame := range sent {
		if err := syd.Receive("fra", frame); err != nil || !room.IsPublication(frame) {
			t.Fatalf("%s: %v", frame, err)
		}
	}
	syd.Broadcast("s/r", "", []byte("2"), false)
	want := []presence.Mail{{Subscription: to, Channel: name, Message: "\x00\xfe"}, {Subscription: to, Channel: "s/r", Message: "1"}}
	if got, err := s.Take(); err != nil || !slices.Equal(got, want) {
		t.Errorf("the subscriber got %v, %v", got, err)
	}
	if got, err := guest.Next(t.Context()); err != nil || string(got) != `{"message":2}` {
		t.Errorf("the guest got %s, %v", got, err)
	}
}

func TestLimitsOfSubscribers(t *testing.T) {
	t.Parallel()
	r := presence.New("fra", env.Real(), nil)
	slow, quick := subscribe(t, r, presence.Subscription{Name: "a"}), subscribe(t, r, presence.Subscription{Name: "a"})
	message := strings.Repeat("x", presence.MaxMessageBytes)
	for range 20 {
		r.Publish("a", message, false)
		if got, err := quick.Take(); err != nil || len(got) != 1 {
			t.Fatalf("%d messages, %v", len(got), err)
		}
	}
	if _, err := slow.Take(); !errors.Is(err, presence.ErrSlow) {
		t.Errorf("the slow subscriber got %v", err)
	}
	var patterns []presence.Subscription
	for i := range 2000 {
		patterns = append(patterns, presence.Subscription{Name: strconv.Itoa(i), IsPattern: true})
	}
	if err := quick.Subscribe(patterns); !errors.Is(err, presence.ErrSubscriptionLimit) || r.CountPatterns() != 0 {
		t.Errorf("%v, and %d patterns stay", err, r.CountPatterns())
	}
	slow.Close()
	if !r.HasSharedGuests() {
		t.Error("a subscriber needs links to all locations")
	}
	if quick.Close(); r.HasSharedGuests() || len(r.Channels(false)) > 0 {
		t.Error("subscriptions outlive their subscribers")
	}
}
