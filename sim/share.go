package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// This file simulates global subscriptions, which are like Kafka consumer groups whose members are locations. A stream is divided
// into partitions. One location at a time owns each, consumes its messages and commits checkpoints. Another location takes it over
// with a claim: a transaction that writes a new term, the fencing token that locks out the previous owner. The new owner must
// continue from the last checkpoint.
//
// A world is one simulated fabric, and a site is one of its locations. The world's clock counts microseconds.

// subscriptionSpec describes a global subscription. Its name is also its id.
type subscriptionSpec struct {
	stream, name string
	partitions   int // 0 for one partition per publishing replica (clock.Origin)
}

func sharedStream(name string) fabric.CollectionSpec {
	return fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Stream: &fabric.StreamSpec{Retention: sharedRetention}}
}

// planShared starts the workloads that use global subscriptions at a location, if it is configured to run them and does not yet.
func (w *world) planShared(s *site) {
	if !w.cfg.runsWorkers(s) || slices.ContainsFunc(w.consumerGroups, func(k *consumerGroup) bool { return k.site == s }) {
		return
	}
	if w.cfg.Cells { // random writes to the partitions' key-value state replace the other workloads
		if !slices.ContainsFunc(w.cellWriters, func(k *cellWriter) bool { return k.site == s }) {
			w.cellWriters = append(w.cellWriters, newCellWriter(w.rng.split(), s))
		}
		return
	}
	w.planGlobal(s)    // message consumers
	w.planPipelines(s) // stream processing jobs
	if w.cfg.Parked {  // the workload of delayed messages
		new(reminderConsumer).start(s)
	}
}

// subscriber claims partitions of one subscription for one location; the workloads embed it. The decisions come from the production
// state machines of package partition, which subscriber drives in virtual time.
type subscriber struct {
	subscriptionSpec
	site            *site
	rng             random
	core            *fabric.Core                  // the location's open replica; a restart or a state transfer replaces it
	connected       bool                          // it has a consumer
	declaring       bool                          // the commit of declare is in flight
	scheduler       partition.Scheduler           // decides what to claim, and when
	claims          partition.Claims              // the claims in flight
	waiters         map[*partition.Claim][]func() // called when the claim has finished
	termCount       int                           // makes its terms unique
	claimCounts     map[string]int                // committed claims, by the key of the partition
	lastCheckpoint  clock.Time                    // the time of the last checkpoint that was committed here
	foundersKnownAt int64                         // when it first knew all locations that created the fabric (its founders)
}

// storedPartition is the stored state of a partition.
type storedPartition struct {
	partition.Partition
	term       string
	checkpoint fabric.Checkpoint
	state      []byte
}

// resetIfRestarted reports whether the location has a new core since the last call, and then resets the state machines.
func (k *subscriber) resetIfRestarted() bool {
	if k.core == k.site.core {
		return false
	}
	k.core, k.declaring = k.site.core, false
	k.scheduler, k.claims, k.waiters, k.claimCounts = partition.Scheduler{}, partition.Claims{}, map[*partition.Claim][]func(){}, map[string]int{}
	return true
}

// openStream returns the stream, once the subscription is declared. The caller closes the view.
func (k *subscriber) openStream() (v *fabric.View, coll *fabric.Collection, ok bool) {
	v = k.core.NewView(k.site.wall())
	coll, ok = v.Collection(k.stream)
	if _, hasPartitions := v.Collection(fabric.PartitionsCollection); !ok || !hasPartitions {
		_ = v.Close()
		return nil, nil, false
	}
	if _, declared, err := v.Get(fabric.PartitionsCollection, fabric.SubscriptionKey(coll, k.name)); err != nil || !declared {
		k.declare(coll)
		_ = v.Close()
		return nil, nil, false
	}
	return v, coll, true
}

// allPartitions lists the partitions.
func (k *subscriber) allPartitions() []partition.Partition {
	var origins []clock.Origin
	for _, m := range k.core.Members().Members() {
		origins = append(origins, m.Origin)
	}
	return partition.All(k.partitions, origins)
}

// commit submits t. It does not call done if the location has a new core by then.
func (k *subscriber) commit(t fabric.Transaction, done func(ok bool)) {
	core := k.core
	k.site.submit(&commit{prepare: func() (*fabric.Prepared, error) { return k.site.core.Prepare(t, k.site.wall()) }, done: func(ok bool, stamp clock.Stamp) {
		if hasCheckpoint := len(t.Positions) > 0; hasCheckpoint {
			k.lastCheckpoint = max(k.lastCheckpoint, stamp.Time)
		}
		if core == k.core && core == k.site.core {
			done(ok)
		}
	}})
}

// declare creates the subscription. Several locations may have created the fabric and its collections concurrently, so it waits
// until this one has heard of them all, and a second longer for their schemas. The locations then agree on which of
// them may write the subscription's documents.
func (k *subscriber) declare(coll *fabric.Collection) {
	if k.declaring {
		return
	}
	if knowsAllFounders := k.site.founders(k.core.Members()) == nil; !knowsAllFounders {
		return
	}
	if k.foundersKnownAt == 0 {
		k.foundersKnownAt = k.site.w.now
	}
	if k.site.w.now-k.foundersKnownAt < 1_000_000 {
		return
	}
	k.declaring = true
	doc := value.Object(value.Member{Name: "id", Value: value.String(k.name)}, value.Member{Name: "slices", Value: value.Int(int64(k.partitions))},
		value.Member{Name: "start", Value: value.String(fabric.CheckpointText(&fabric.Checkpoint{}))})
	w := fabric.NewWrite(fabric.Insert, fabric.PartitionsCollection, fabric.SubscriptionKey(coll, k.name), doc)
	k.commit(fabric.Transaction{Writes: []fabric.Write{w}}, func(bool) { k.declaring = false })
}

func (k *subscriber) subscription() *partition.Subscription {
	return &partition.Subscription{Log: stream.Log{Core: k.core, Name: k.stream}, ID: k.name, Count: k.partitions}
}

func (k *subscriber) statuses(v *fabric.View, list ...partition.Partition) (out []partition.Status) {
	for _, p := range list {
		status, err := k.subscription().Status(v, p)
		if err != nil {
			k.site.w.fail(check.Delivery, k.site, "reading the partition %s: %v", p.Name, err)
		}
		out = append(out, status)
	}
	return out
}

// pollPartitions claims the partitions that the scheduler selects, as partition.Set.Poll does.
func (k *subscriber) pollPartitions(v *fabric.View, coll *fabric.Collection) {
	now := time.Duration(k.site.mono()) * time.Millisecond
	if !k.connected || k.core != k.site.core || !k.site.serves() || !k.scheduler.PollDue(now) {
		return
	}
	if err := k.scheduler.Observe(v, coll, k.core); err != nil {
		k.site.w.fail(check.Delivery, k.site, "reading new messages: %v", err)
	}
	statuses := k.statuses(v, k.allPartitions()...)
	// The checkpoint advances past delayed (parked) messages, so the scheduler must be told separately when one is due.
	for i := 0; i < len(statuses) && k.stream == remindersName; i++ {
		if err := statuses[i].ReadOverdue(v, coll, k.parkedTable(coll, statuses[i].Partition), k.site.wall()); err != nil {
			k.site.w.fail(check.Delivery, k.site, "reading parked messages: %v", err)
		}
	}
	if wanted := k.scheduler.Select(now, k.site.self, statuses); len(wanted) > 0 {
		k.claim(k.statuses(v, wanted...), k.scheduler.ClaimFinished)
	}
}

// loadPartition reads a partition and reports whether consumers may work on it, as partition.Set.Owns does.
func (k *subscriber) loadPartition(v *fabric.View, part partition.Partition) (p storedPartition, isOwned bool) {
	status := k.statuses(v, part)[0]
	record, err := k.subscription().Record(v, part)
	if err != nil {
		k.site.w.fail(check.Delivery, k.site, "reading the partition %s: %v", part.Name, err)
	}
	p = storedPartition{Partition: part, term: record.Term, checkpoint: record.Checkpoint, state: record.State}
	if status.OwnedBy(k.site.self) {
		return p, k.claims.InFlight(status.Key) == nil
	}
	// The first consumer claims its location's partition without waiting for a poll.
	if k.connected && k.scheduler.ClaimAtOnce(part, k.site.self) {
		k.claim([]partition.Status{status}, func() {})
	}
	return p, false
}

// claim takes ownership of the wanted partitions, joining any claims that are in flight for them. It calls finished when all these claims have ended.
func (k *subscriber) claim(wanted []partition.Status, finished func()) {
	claims := &k.claims
	if k.site.w.mutant == "concurrent-claims" { // injected bug: ignore the claims in flight
		claims = &partition.Claims{}
	}
	started, awaited := claims.Begin(k.site.self, wanted)
	if started != nil {
		awaited = append(awaited, started)
	}
	left := len(awaited)
	for _, c := range awaited {
		k.waiters[c] = append(k.waiters[c], func() {
			if left--; left == 0 {
				finished()
			}
		})
	}
	switch {
	case started != nil:
		k.commitClaim(started)
	case left == 0:
		finished()
	}
}

// commitClaim commits a claim, which begins a new term of ownership for its partitions. It also checks that no other claim of
// this location wins one of them during the commit: the later term would lock out the consumers of the earlier one.
func (k *subscriber) commitClaim(c *partition.Claim) {
	before := maps.Clone(k.claimCounts)
	for _, p := range c.Partitions {
		// Refuse to hand the partition over while a consumer is connected and faults are still being injected (until healed). The
		// exception is p.Origin, the replica that publishes its messages.
		k.core.Promises().PinHome(fabric.PartitionsCollection, p.Key, p.Origin, func() bool { return k.connected && !k.site.w.healed })
	}
	// life counts the location's starts.
	newTerm := func() string { k.termCount++; return fmt.Sprint(k.site.name, ".", k.site.life, ".", k.termCount) }
	k.commit(c.Transaction(newTerm), func(ok bool) {
		for i := 0; ok && i < len(c.Partitions); i++ {
			key := c.Partitions[i].Key
			if k.claimCounts[key] != before[key] {
				k.site.w.fail(check.Delivery, k.site, "two concurrent claims have each begun a term of the partition %s", key)
			}
			k.claimCounts[key]++
			k.site.w.count.Claimed++
		}
		k.claims.Finish(c)
		for _, notify := range k.waiters[c] {
			notify()
		}
		delete(k.waiters, c)
	})
}

// lastStep injects a fault in which an owner's last checkpoint has been sent to only one other location, the witness. It cuts all
// other links of the owner, waits until the witness has a new checkpoint, and then crashes and evicts the owner. The partitions must
// continue from that checkpoint. w.lone is set during the fault, so that two of them do not overlap.
func (w *world) lastStep(rng *random) {
	s, list := w.victim(rng), w.serving()
	if w.lone || s == nil || len(list) < 3 {
		return
	}
	witness := pick(rng, slices.DeleteFunc(list, func(other *site) bool { return other == s }))
	forEachCutLink := func(do func(a, b *site)) {
		for _, other := range w.sites {
			if other != s && other != witness {
				do(s, other)
			}
		}
	}
	w.lone = true
	forEachCutLink(func(a, b *site) { w.net.cut(a, b, false) })
	self, life, beforeCut, tries := s.self, s.life, w.lastCheckpoint(s), 0
	var watch func()
	watch = func() {
		latest, stillUp := w.lastCheckpoint(s), s.up && s.life == life
		reachedWitness := stillUp && latest > beforeCut && witness.serves() && (store{witness}).Progress().Vector.At(self) >= latest
		if reachedWitness {
			s.stopped()
			w.restart(s, rng.between(2_000_000, 8_000_000))
			w.evict(s, self, func() {})
			w.count.LastSteps++
		} else if tries++; stillUp && tries < 100 {
			w.after(20_000, watch)
			return
		}
		forEachCutLink(w.net.heal)
		w.lone = false
	}
	watch()
}

// lastCheckpoint returns the time of the last checkpoint that a location has committed.
func (w *world) lastCheckpoint(s *site) (last clock.Time) {
	for _, k := range w.consumerGroups {
		if k.site == s {
			last = max(last, k.lastCheckpoint)
		}
	}
	for _, k := range w.pipelines {
		if k.site == s {
			last = max(last, k.lastCheckpoint)
		}
	}
	for _, k := range w.cellWriters {
		if k.site == s {
			last = max(last, k.lastCheckpoint)
		}
	}
	return last
}
