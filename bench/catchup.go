package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	backlogWriters = 512 // enough for large group commits, which build the backlog quickly
	backlogTimeout = 30 * time.Minute
)

// atTwoLocations returns a workload that starts a cluster (planet) of two locations without network delay, measures it and closes it.
func atTwoLocations(measure func(*planet, Options) (Result, error)) func(Options) (Result, error) {
	return func(o Options) (Result, error) {
		o.Locations, o.WAN = 2, "none"
		p, err := startPlanet(o)
		if err != nil {
			return Result{}, err
		}
		r, err := measure(p, o)
		return r, errors.Join(err, p.close())
	}
}

// catchUp measures how much catching up after downtime slows a location's own commits. It times commits at the first location (the
// receiver), and stops it while the second (the sender) writes a backlog. It then restarts the receiver, and times commits
// again while the backlog is applied.
func (p *planet) catchUp(o Options) (r Result, err error) {
	r.Name = "catch-up"
	if o.Documents < 1 || o.Rate < 1 {
		return r, errors.New("--documents and --rate must be at least 1")
	}
	ctx, cancel := context.WithTimeout(context.Background(), backlogTimeout+o.Warmup+o.Duration)
	defer cancel()
	if err := p.awaitCollection(ctx); err != nil {
		return r, err
	}
	// The writers record latencies in their field before, or in copying while the flag during is set.
	idle := startWriters(p, o.Rate)
	time.Sleep(o.Warmup)
	idle.before.clear() // discards the latencies of the warm-up
	time.Sleep(o.Duration)
	if err := idle.stop(); err != nil {
		return r, err
	}
	if err := p.buildBacklog(ctx, o.Documents); err != nil {
		return r, err
	}
	time.Sleep(o.Warmup) // the sender's store finishes its compactions
	if err := p.restartReceiver(ctx, o); err != nil {
		return r, err
	}
	busy := startWriters(p, o.Rate)
	busy.during.Store(true)
	applied, err := p.awaitBacklog(ctx)
	busy.during.Store(false)
	if err = errors.Join(err, busy.stop()); err != nil {
		return r, err
	}
	r.set("entries", float64(o.Documents))
	r.set("rate", float64(o.Rate))
	r.set("applied_per_second", applied)
	r.set("idle_p50_ms", idle.before.at(0.50))
	r.set("idle_p99_ms", idle.before.at(0.99))
	r.set("backlog_p50_ms", busy.copying.at(0.50))
	r.set("backlog_p99_ms", busy.copying.at(0.99))
	r.set("backlog_max_ms", busy.copying.at(1))
	r.set("ratio", busy.copying.at(0.99)/idle.before.at(0.99))
	r.note("backlog", "one insert of 600 bytes for each entry; the sender shares the process and the disk")
	return r, compareCounts(p)
}

// buildBacklog stops the first location, and commits single inserts at the second.
func (p *planet) buildBacklog(ctx context.Context, entries int) error {
	p.stop = p.stop[1:] // p.close must not close this node again
	if err := p.nodes[0].Close(ctx); err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "writing a backlog of %d entries\n", entries)
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var next atomic.Int64
	var group sync.WaitGroup
	for range backlogWriters {
		group.Go(func() {
			for i := next.Add(1); i <= int64(entries) && ctx.Err() == nil; i = next.Add(1) {
				if err := insert(ctx, p.services[1], benchDocuments, document(make([]byte, 0, documentBytes), i)); err != nil {
					fail(err)
				}
			}
		})
	}
	group.Wait()
	return context.Cause(ctx)
}

// restartReceiver starts the first location again, and waits until it takes writes and the backlog has begun to arrive.
func (p *planet) restartReceiver(ctx context.Context, o Options) error {
	n, err := startMember(o, cmp.Or(o.Dir, p.own), 0) // p.own is the temporary data folder of the cluster
	if err != nil {
		return err
	}
	p.nodes[0], p.services[0], p.stop = n, n.Service(), append(p.stop, n.Close)
	f, err := p.fabricOf(0)
	for err == nil && (f.WritesRefused() != nil || f.Status().Counters.Entries == 0) { // Entries counts the applied remote entries
		time.Sleep(time.Millisecond)
		err = ctx.Err()
	}
	return err
}

// awaitBacklog waits until the first location has caught up, and returns how many entries it has applied per second.
func (p *planet) awaitBacklog(ctx context.Context) (float64, error) {
	receiver, err := p.fabricOf(0)
	if err != nil {
		return 0, err
	}
	sender, err := p.fabricOf(1)
	if err != nil {
		return 0, err
	}
	began, before := time.Now(), receiver.Status().Counters.Entries
	err = receiver.Await(ctx, sender.Seen()) // Seen is the sender's version vector
	applied := receiver.Status().Counters.Entries - before
	if err == nil && applied == 0 {
		err = errors.New("the backlog was applied before the first local commit: raise --documents")
	}
	return float64(applied) / time.Since(began).Seconds(), err
}
