package apptest

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestEventsAtTwoLocations checks that each change publishes one event, whichever location makes it, and that a global
// subscription delivers each event once.
func TestEventsAtTwoLocations(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := twoLocations(t)
	_, err := at(t, m.port).CreateCollection(t.Context(), client.CollectionSpec{Name: "orders", Events: true})
	must(t, err)
	m.converge("orders", 0)
	reader := at(t, m.port+1).EventsOf("orders")
	must(t, reader.Subscribe(t.Context(), client.SubscriptionInfo{Name: "mail", Type: "shared", Scope: client.ScopeGlobal}, client.FromEarliest))
	for i, name := range m.names {
		here := at(t, m.port+i)
		for n := range 20 {
			key := fmt.Sprint(name, n)
			_, err := here.Insert(t.Context(), "orders", map[string]any{"_key": key, "n": 1}, client.WriteOptions{})
			must(t, err)
			_, err = here.Update(t.Context(), "orders", key, map[string]any{"n": 2}, client.WriteOptions{})
			must(t, err)
		}
	}
	m.converge("orders", 40)
	for i := range m.names {
		seen := map[string]int{}
		for _, message := range readAllMessages(t, at(t, m.port+i).EventsOf("orders")) {
			var e client.ChangeEvent
			must(t, json.Unmarshal(message.Value, &e))
			seen[e.Type+" "+e.Key]++
		}
		for _, name := range m.names {
			for n := range 20 {
				for _, typ := range []string{"insert ", "update "} {
					if times := seen[typ+fmt.Sprint(name, n)]; times != 1 {
						t.Errorf("%s has %s%s%d %d times", m.names[i], typ, name, n, times)
					}
				}
			}
		}
	}
	delivered := map[string]bool{}
	for len(delivered) < 80 {
		pulled, err := reader.Pull(t.Context(), "mail", 100, time.Minute, patience)
		must(t, err)
		if len(pulled.Messages) == 0 {
			t.Fatalf("the subscription delivers %d events, want 80", len(delivered))
		}
		var ids []string
		for _, message := range pulled.Messages {
			if delivered[message.ID] {
				t.Errorf("%s is delivered twice", message.ID)
			}
			ids, delivered[message.ID] = append(ids, message.ID), true
		}
		must(t, reader.Acknowledge(t.Context(), "mail", pulled.Lease, ids, nil))
	}
	if _, err := reader.PublishValue(t.Context(), "mine"); err == nil {
		t.Error("a client could publish to the event stream of a collection")
	}
}
