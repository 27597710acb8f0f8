package apptest

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestKillKeepsMessages kills a location while clients publish, on a disk that loses unsynced writes. After the restart, the
// subscription delivers every message whose publish succeeded, and none that a consumer had acknowledged.
func TestKillKeepsMessages(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := newMesh(t, []string{"SELVEDGE_TEST_DISK=strict"})
	m.files, m.names, m.processes = m.files[:1], m.names[:1], m.processes[:1]
	m.launch(0)
	m.processes[0].waitReady()
	s := at(t, m.port).Stream("jobs")
	must(t, s.Create(t.Context(), client.StreamInfo{}))
	must(t, s.Subscribe(t.Context(), client.SubscriptionInfo{Name: "work", Type: "shared"}, ""))
	_, err := s.PublishValue(t.Context(), "done before")
	must(t, err)
	first, err := s.Pull(t.Context(), "work", 10, time.Minute, patience)
	must(t, err)
	must(t, s.Acknowledge(t.Context(), "work", first.Lease, []string{first.Messages[0].ID}, nil))
	r := &recorder{acknowledged: map[string]bool{}, attempted: map[string]bool{}}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var writers sync.WaitGroup
	for w := range writersEach {
		writers.Go(func() {
			mine := at(t, m.port).Stream("jobs")
			for n := 0; ctx.Err() == nil; n++ {
				if id, err := mine.PublishValue(ctx, fmt.Sprint(w, "-", n)); err == nil {
					r.acknowledge(id)
				}
			}
		})
	}
	wait(500 * time.Millisecond)
	m.processes[0].kill()
	stop()
	writers.Wait()
	m.launch(0)
	m.processes[0].waitReady()
	for len(r.acknowledged) > 0 {
		got, err := s.Pull(t.Context(), "work", 1000, time.Minute, 20*time.Second)
		must(t, err)
		if len(got.Messages) == 0 {
			t.Fatalf("%d acknowledged messages are not delivered", len(r.acknowledged))
		}
		for _, message := range got.Messages {
			delete(r.acknowledged, message.ID)
			if string(message.Value) == `"done before"` {
				t.Error("a message that was done is delivered again")
			}
		}
	}
}

// TestExpiredMessagesLeaveTheLog stops a location for longer than a stream's retention. The expired messages leave its
// replication backlog. After the restart it still gets the documents, and its subscription reports how many messages it
// skipped.
func TestExpiredMessagesLeaveTheLog(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := newMesh(t, nil)
	m.files, m.names, m.processes = m.files[:2], m.names[:2], m.processes[:2]
	for i := range m.files {
		m.launch(i)
		m.processes[i].waitReady()
	}
	m.createCollection("readings")
	here, away := at(t, m.port), at(t, m.port+1)
	must(t, here.Stream("events").Create(t.Context(), client.StreamInfo{Retention: "1h"}))
	until(t, "the stream is at both locations", func() string {
		if err := away.Stream("events").Subscribe(t.Context(), client.SubscriptionInfo{Name: "late"}, ""); err != nil {
			return err.Error()
		}
		return ""
	})
	m.processes[1].stop()
	const messages, size = 20, 50_000
	for i := range messages {
		_, err := here.Insert(t.Context(), "readings", map[string]int{"n": i}, writeOptions())
		must(t, err)
		_, err = here.Stream("events").Publish(t.Context(), client.StreamMessage{Payload: make([]byte, size)})
		must(t, err)
	}
	lagBytes := func() int64 {
		mesh, err := here.Mesh(t.Context())
		must(t, err)
		for _, link := range mesh.Links {
			if link.From == m.names[0] && link.To == m.names[1] {
				return link.Lag.Bytes
			}
		}
		t.Fatalf("no link to %s in %+v", m.names[1], mesh.Links)
		return 0
	}
	if n := lagBytes(); n < messages*size {
		t.Errorf("%d bytes wait for the location that is away, want %d and more", n, messages*size)
	}
	must(t, here.Stream("events").Keep(t.Context(), "1s")) // shorten the retention only now, so that no message expires before it is counted
	until(t, "the messages leave the log", func() string {
		if n := lagBytes(); n > messages*size/100 {
			return fmt.Sprint(n, " bytes still wait")
		}
		return ""
	})
	m.launch(1)
	m.processes[1].waitReady()
	m.converge("readings", messages)
	list, err := away.Stream("events").Subscriptions(t.Context())
	must(t, err)
	if len(list) != 1 || list[0].Skipped != messages || list[0].Backlog != 0 {
		t.Errorf("the subscription there is %+v, want one that has skipped %d messages", list, messages)
	}
}
