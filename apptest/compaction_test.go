package apptest

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// twoLocations starts the first two locations of the cluster that the documentation configures.
func twoLocations(t *testing.T) *planetOfProcesses {
	t.Helper()
	m := newMesh(t, nil)
	m.files, m.names, m.processes = m.files[:2], m.names[:2], m.processes[:2]
	for i := range m.processes {
		m.launch(i)
	}
	for _, p := range m.processes {
		p.waitReady()
	}
	return m
}

// readAllMessages reads a stream from the beginning.
func readAllMessages(t *testing.T, s client.Stream) (out []client.StreamMessage) {
	t.Helper()
	for position := client.FromEarliest; ; {
		list, next, err := s.Read(t.Context(), position, 1000, 0)
		if err != nil {
			t.Fatal(err)
		}
		if len(list) == 0 {
			return out
		}
		out, position = append(out, list...), next
	}
}

// TestCompactionAtTwoLocations publishes to the same keys at two locations, and waits until both retain only the last message of each key.
func TestCompactionAtTwoLocations(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := twoLocations(t)
	prices := at(t, m.port).Stream("prices")
	must(t, prices.Create(t.Context(), client.StreamInfo{Retention: "1s", Compact: true}))
	for i := range m.names {
		here := at(t, m.port+i).Stream("prices")
		until(t, "the stream is everywhere", func() string {
			if _, _, err := here.Read(t.Context(), "", 1, 0); err != nil {
				return err.Error()
			}
			return ""
		})
		for n := range 5 {
			_, err := here.Publish(t.Context(), client.StreamMessage{Key: "tea", Value: json.RawMessage(fmt.Sprint(i*10 + n))}, client.StreamMessage{Value: json.RawMessage("1")},
				client.StreamMessage{Key: fmt.Sprint("at ", i), Value: json.RawMessage(fmt.Sprint(n))}, client.StreamMessage{Key: "gone", Value: json.RawMessage("null")})
			must(t, err)
		}
	}
	var left [2][]string
	until(t, "only the last message of each key is left", func() string {
		for i := range left {
			left[i] = nil
			for _, message := range readAllMessages(t, at(t, m.port+i).Stream("prices")) {
				left[i] = append(left[i], message.ID+" "+message.Key+" "+string(message.Value))
			}
			slices.Sort(left[i])
		}
		if len(left[0]) != 3 || !slices.Equal(left[0], left[1]) {
			return fmt.Sprintf("%q and %q", left[0], left[1])
		}
		return ""
	})
	if last, _, err := prices.Read(t.Context(), "latest-2", 10, 0); err != nil || len(last) != 2 {
		t.Errorf("the last two messages are %+v, %v", last, err)
	}
	must(t, prices.Subscribe(t.Context(), client.SubscriptionInfo{Name: "late"}, client.FromEarliest))
	for _, want := range []int{3, 0} {
		if list, err := prices.Subscriptions(t.Context()); err != nil || len(list) != 1 || list[0].Backlog != int64(want) {
			t.Errorf("the subscriptions are %+v, %v, want a backlog of %d", list, err, want)
		}
		if want > 0 {
			got, err := prices.Pull(t.Context(), "late", 10, time.Minute, patience)
			must(t, err)
			var ids []string
			for _, message := range got.Messages {
				ids = append(ids, message.ID)
			}
			must(t, prices.Acknowledge(t.Context(), "late", got.Lease, ids, nil))
		}
	}
}
