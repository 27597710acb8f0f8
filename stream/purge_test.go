package stream

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

// purge deletes the messages of logWith that have one of some letters.
func purge(t *testing.T, l Log, letters string) {
	check(t, fabric.PurgeMessages(map[string]fabric.MessageSelector{l.ID: func(_ clock.Stamp, m *codec.Message) []string {
		if strings.Contains(letters, string(m.Payload)) {
			return []string{"mark"}
		}
		return nil
	}}).Run(t.Context(), l.Fabric))
}

func TestReaderReadsAgainAfterAPurge(t *testing.T) {
	t.Parallel()
	l := logWith(t, "abc", "d", "ef")
	v, coll, err := l.Open()
	check(t, err)
	r, _, err := NewReader(l, v, coll, FromEarliest)
	closeView(v)
	check(t, err)
	got := ""
	for {
		m, err := r.TryNext()
		if check(t, err); m == nil {
			break
		}
		if got += string(m.Payload); got == "a" {
			purge(t, l, "bdf")
		}
	}
	if got != "ace" {
		t.Errorf("read %q, want ace", got)
	}
}

// At the purge, a waits for its redelivery, b and c are pulled, and the others are read ahead.
func TestSubscriptionReadsAgainAfterAPurge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := logWith(t, "abcde", "f", "g")
		subscriptions := delivery.NewSubscriptions(env.Real().Clock)
		defer subscriptions.Close()
		c := l.Cursor("mail")
		c.Spec = Spec{Type: "shared"}
		declare, err := c.Transaction()
		check(t, err)
		_, err = l.Fabric.Commit(t.Context(), declare)
		check(t, err)
		pull := func(limit int, want string) []LeasedMessage {
			t.Helper()
			pulled, err := c.Pull(t.Context(), subscriptions, PullRequest{Max: limit, MaxBytes: 100, Lease: time.Hour, Wait: time.Minute}, c.LoadExisting)
			check(t, err)
			got := ""
			for _, m := range pulled.Messages {
				got += string(m.Payload)
			}
			if got != want {
				t.Fatalf("pulled %q, want %q", got, want)
			}
			return pulled.Messages
		}
		held := pull(3, "abc")
		held[0].Receipt.Release()
		purge(t, l, "abdf")
		pull(10, "eg")
		for i, want := range map[int]bool{1: true, 2: false} {
			if dropped, err := held[i].DropIfPurged(); dropped != want || err != nil {
				t.Errorf("%s is dropped: %v, %v", held[i].Payload, dropped, err)
			}
		}
		held[2].Receipt.EndLease()
		pull(10, "c")
		pull(10, "")
	})
}
