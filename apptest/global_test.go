package apptest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

const globalTasks = 60 // messages that each location publishes in each step

// globalPlanet is three locations that share a global subscription (a consumer group). Handling a message inserts one document into "done".
type globalPlanet struct {
	*planetOfProcesses
	published int
}

func (g *globalPlanet) publish(locations ...int) {
	g.t.Helper()
	for _, i := range locations {
		s := at(g.t, g.port+i).Stream("tasks")
		for range globalTasks / 10 {
			list := make([]client.StreamMessage, 10)
			for k := range list {
				list[k].Value = json.RawMessage(fmt.Sprintf(`"task %d"`, g.published))
				g.published++
			}
			_, err := s.Publish(g.t.Context(), list...)
			must(g.t, err)
		}
	}
}

// consume runs consumers at the given locations until stop is called.
func (g *globalPlanet) consume(locations ...int) (stop func()) {
	ctx, cancel := context.WithCancel(g.t.Context())
	var work sync.WaitGroup
	for _, i := range locations {
		for range 2 {
			work.Go(func() {
				err := at(g.t, g.port+i).Stream("tasks").ConsumeOnce(ctx, "work", func(m client.StreamMessage) ([]client.Operation, error) {
					return []client.Operation{{Op: "insert", Collection: "done", Document: map[string]json.RawMessage{"task": m.Value}}}, nil
				})
				if !errors.Is(err, context.Canceled) {
					g.t.Errorf("the consumer at %s: %v", g.names[i], err)
				}
			})
		}
	}
	return func() { cancel(); work.Wait() }
}

// awaitHandled waits until location i has the documents of the given number of messages. It fails if a message was handled twice.
func (g *globalPlanet) awaitHandled(i, messages int) {
	g.t.Helper()
	until(g.t, fmt.Sprintf("%d messages are handled", messages), func() string {
		var rows []int
		err := at(g.t, g.port+i).QueryAll(g.t.Context(), client.Query{Text: "FOR d IN done COLLECT task = d.task WITH COUNT INTO n RETURN n"}, &rows)
		if err != nil {
			return err.Error()
		}
		for _, n := range rows {
			if n != 1 {
				g.t.Fatalf("a message has %d effects", n)
			}
		}
		if len(rows) < messages {
			return fmt.Sprintf("%d are handled", len(rows))
		}
		return ""
	})
}

// TestGlobalSubscription moves consumers between three locations, one of which is killed. Each message must take effect exactly once.
func TestGlobalSubscription(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	g := &globalPlanet{planetOfProcesses: newMesh(t, []string{"SELVEDGE_TEST_DISK=strict"})}
	for i := range g.files {
		g.launch(i)
		g.processes[i].waitReady()
	}
	g.createCollection("done")
	s := at(t, g.port).Stream("tasks")
	must(t, s.Create(t.Context(), client.StreamInfo{}))
	var declared sync.WaitGroup
	for i := range g.files { // like workers that start at all locations at once
		until(t, "the stream is everywhere", func() string {
			if _, err := at(t, g.port+i).Stream("tasks").Subscriptions(t.Context()); err != nil {
				return err.Error()
			}
			return ""
		})
		declared.Go(func() {
			work := client.SubscriptionInfo{Name: "work", Type: "shared", Scope: client.ScopeGlobal}
			if err := at(t, g.port+i).Stream("tasks").Subscribe(t.Context(), work, client.FromEarliest); err != nil {
				t.Errorf("%s: %v", g.names[i], err)
			}
		})
	}
	declared.Wait()
	for i := range g.files {
		until(t, "the subscription is everywhere", func() string {
			list, err := at(t, g.port+i).Stream("tasks").Subscriptions(t.Context())
			if err != nil || len(list) != 1 || list[0].Scope != client.ScopeGlobal {
				return fmt.Sprintf("%s has %+v, %v", g.names[i], list, err)
			}
			return ""
		})
	}

	stop := g.consume(0) // one location handles what was published everywhere
	g.publish(0, 1, 2)
	g.awaitHandled(0, g.published)
	stop()

	stop = g.consume(1, 2) // the consumers have moved, and the location that they left dies
	g.publish(0, 1, 2)
	before := g.published
	g.sameDigests()
	g.processes[0].kill()
	g.publish(1, 2)
	until(t, "the partition of the dead location is reported as blocked", func() string {
		list, err := at(t, g.port+1).Stream("tasks").Subscriptions(t.Context())
		if err != nil {
			return err.Error()
		}
		if list[0].Backlog == 0 {
			return "" // the other locations took over its partitions before it died
		}
		// Slices are the subscription's partitions. Waits is the reason why no location can handle one.
		for _, one := range list[0].Slices {
			if one.Waits != "" && one.Backlog == list[0].Backlog {
				return ""
			}
		}
		return fmt.Sprintf("%+v", list[0])
	})
	g.launch(0)
	g.processes[0].waitReady()
	g.awaitHandled(1, g.published)
	stop()
	if before == g.published {
		t.Fatal("nothing was published while the location was down")
	}
	g.sameDigests()
	g.awaitHandled(0, g.published)
}

// TestGlobalSubscriptionWaits moves the only consumer from location to location, and checks that the messages follow it.
func TestGlobalSubscriptionWaits(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	g := &globalPlanet{planetOfProcesses: newMesh(t, nil)}
	for i := range g.files {
		g.launch(i)
		g.processes[i].waitReady()
	}
	s := at(t, g.port).Stream("tasks")
	must(t, s.Create(t.Context(), client.StreamInfo{}))
	must(t, s.Subscribe(t.Context(), client.SubscriptionInfo{Name: "work", Scope: client.ScopeGlobal}, ""))
	for _, i := range []int{0, 2, 1, 0} {
		id, err := s.PublishValue(t.Context(), i)
		must(t, err)
		there := at(t, g.port+i).Stream("tasks")
		until(t, "the message comes to "+g.names[i], func() string {
			got, err := there.Pull(t.Context(), "work", 10, time.Minute, 10*time.Second)
			if err != nil {
				return err.Error() // the subscription has not been replicated yet
			}
			if len(got.Messages) == 0 {
				return "none yet"
			}
			if len(got.Messages) != 1 || got.Messages[0].ID != id {
				t.Fatalf("%+v, want only %s", got.Messages, id)
			}
			must(t, there.Acknowledge(t.Context(), "work", got.Lease, []string{id}, nil))
			return ""
		})
	}
}
