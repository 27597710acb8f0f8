package apptest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

// sessionChains returns 100 sessions in chains of five. Each subscribes to the one before it, so the first of a chain only publishes and the last
// only subscribes. Neighbours speak different versions of MQTT.
func sessionChains() (all []*sessionClient, subscribers int) {
	for i := range 100 {
		c := &sessionClient{id: fmt.Sprint("device", i), version: byte(4 + i%2), publishes: i%5 < 4, deliversLate: i%4 == 0}
		if i%5 > 0 {
			c.source = all[i-1].id
			subscribers++
		}
		if i%4 == 1 {
			c.receiveMaximum = 2
		}
		all = append(all, c)
	}
	return all, subscribers
}

// exchangeMessages runs all sessions at once, until each has published and received the messages with numbers below count.
func exchangeMessages(ctx context.Context, all []*sessionClient, port, count int) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	errs := make([]error, len(all))
	var work sync.WaitGroup
	for i, c := range all {
		work.Go(func() { errs[i] = c.run(ctx, port, count) })
	}
	work.Wait()
	return errors.Join(errs...)
}

// TestMQTTThroughBrokenConnections breaks the connections of 100 sessions at every packet in turn. Nothing is lost, QoS 2 repeats nothing, and
// every topic stays in order.
func TestMQTTThroughBrokenConnections(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := startOneLocation(t)
	relay := startBreakingRelay(t, m.port)
	all, _ := sessionChains()
	must(t, exchangeMessages(t.Context(), all, relay.port, 0))
	count := 0
	for range testsize.Of(1, 5) {
		count += 4
		must(t, exchangeMessages(t.Context(), all, relay.port, count))
	}
	// Send one more message per topic: a late duplicate would arrive before it.
	must(t, exchangeMessages(t.Context(), all, m.port, count+2))
	relay.checkCoverage(t)
}

// TestMQTTThroughKills kills the location while 100 sessions exchange messages, on the disk that loses what was not synced. Nothing is lost, QoS 2
// repeats nothing, and every topic stays in order.
func TestMQTTThroughKills(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := startOneLocation(t, "SELVEDGE_TEST_DISK=strict")
	all, subscribers := sessionChains()
	must(t, exchangeMessages(t.Context(), all, m.port, 0))
	const perRound = 12
	rounds := testsize.Of(4, 30)
	for round := 1; round <= rounds; round++ {
		// A subscriber kills the location before it acknowledges a message, later in each round, so a kill never misses the traffic.
		var remaining atomic.Int64
		remaining.Store(int64(subscribers * perRound * round / (rounds + 1)))
		location := m.processes[0]
		for _, c := range all {
			c.onDelivery = func() {
				if remaining.Add(-1) == 0 {
					location.kill()
				}
			}
		}
		result := make(chan error, 1)
		go func() { result <- exchangeMessages(t.Context(), all, m.port, round*perRound) }()
		select {
		case err := <-result:
			t.Fatalf("round %d ended before the restart: %v", round, err)
		case <-location.exited:
		}
		if remaining.Load() > 0 {
			t.Fatalf("round %d: the location ended by itself", round)
		}
		m.launch(0)
		m.processes[0].waitReady()
		if err := <-result; err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
	}
	// Send one more message per topic: a late duplicate would arrive before it.
	must(t, exchangeMessages(t.Context(), all, m.port, rounds*perRound+2))
}

// TestMQTTManyPersistentSessions stores the sessions of a fleet in one stream. After a kill, a sample of them gets what was published in its absence.
func TestMQTTManyPersistentSessions(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := startOneLocation(t)
	const atOnce = 100
	var sample, publishers []*sessionClient
	for batch := range testsize.Of(1100, 100_000) / atOnce {
		var list []*sessionClient
		for i := batch * atOnce; i < (batch+1)*atOnce; i++ {
			list = append(list, &sessionClient{id: fmt.Sprint("vehicle", i), version: byte(4 + batch%2), source: fmt.Sprint("orders", i)})
		}
		must(t, exchangeMessages(t.Context(), list, m.port, 0))
		last := list[atOnce-1]
		sample, publishers = append(sample, last), append(publishers, &sessionClient{id: last.source, version: 5, publishes: true})
	}
	must(t, exchangeMessages(t.Context(), publishers, m.port, 2))
	m.processes[0].kill()
	m.launch(0)
	m.processes[0].waitReady()
	must(t, exchangeMessages(t.Context(), sample, m.port, 2))
}
