package sim

import (
	"math"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/parking"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/stream/subscription"
	"github.com/selvedge-db/selvedge/value"
)

// This workload tests that delayed and failed messages do not block a subscription. A subscription keeps only a window of unfinished
// messages in memory, which a few reminders for next week would fill. So it parks them: it copies them to a replicated table, advances
// its checkpoint past them, and recalls them when they are due.
//
// Here every location publishes reminders, some delayed and some never due, and deliveries fail at random. A successful delivery inserts
// a result document. Each reminder that comes due must get exactly one, and not early. Undelayed reminders from one replica with the same
// key must stay in order.
//
// All locations share the subscription. It has a single partition, which one location at a time owns and consumes. The next owner
// continues from the stored checkpoint and table.

const (
	remindersName       = "reminders" // the stream and its subscription
	reminderResultsName = "reminded"  // the results, by the names of their messages
	reminderWindow      = 16
	neverDue            = math.MaxInt64
)

func parkedCollections() []fabric.CollectionSpec {
	return []fabric.CollectionSpec{sharedStream(remindersName), {Name: reminderResultsName, Type: fabric.DocumentCollection}}
}

// reminderConsumer publishes and consumes at one location. In its methods, k.site.w is the simulation.
type reminderConsumer struct {
	subscriber
	// term identifies one period of ownership, like a Raft term. The next three fields were loaded for it. Empty forces a reload.
	term       string
	tracker    *partition.Tracker    // converts between the shared checkpoint and this location's stream offsets
	machine    *subscription.Machine // holds the window, and decides what to deliver next
	parked     *parking.Lot          // manages the parked messages
	committing bool                  // it waits for a commit
}

// start runs the consumer at a location.
func (k *reminderConsumer) start(s *site) {
	k.subscriber = subscriber{subscriptionSpec: subscriptionSpec{remindersName, remindersName, 1}, site: s, rng: s.w.rng.split(), connected: true}
	s.w.reminders = append(s.w.reminders, k)
	s.w.after(k.rng.between(500_000, 1_000_000), k.act)
}

// ok reports whether err is nil, and fails the run otherwise.
func (k *reminderConsumer) ok(err error) bool {
	if err != nil {
		k.site.w.fail(check.Delivery, k.site, "parked messages: %v", err)
	}
	return err == nil
}

func (k *subscriber) parkedTable(coll *fabric.Collection, p partition.Partition) stream.ParkedTable {
	return stream.ParkedTable{Log: stream.Log{Core: k.core}, ID: fabric.SubscriptionTable(fabric.SubscriptionKey(coll, k.name), k.name, "parked/"+p.Name), Replicated: true}
}

// ReadParked implements parking.Source.
func (k *reminderConsumer) ReadParked(read func(*parking.View) error) error {
	v := k.core.NewView(k.site.wall())
	defer func() { _ = v.Close() }()
	coll, _ := v.Collection(k.stream)
	view, err := k.parkedTable(coll, partition.Whole()).OpenForWrite(v, coll)
	if err != nil {
		return err
	}
	return read(view)
}

// act publishes a message or consumes some, and schedules its next call. Once fault injection has ended, it only consumes.
func (k *reminderConsumer) act() {
	defer k.site.w.after(k.rng.between(50_000, 300_000), k.act)
	if !k.site.serves() || k.site.timing.bad { // the location takes no requests, or distrusts its clock
		return
	}
	if k.resetIfRestarted() {
		k.term, k.committing = "", false
	}
	// Until the faults end, the consumer connects and disconnects at random, and some calls publish a message instead of consuming.
	toggle, faultsEnded := k.rng.chance(4), k.site.w.healed
	k.connected = k.connected != toggle || faultsEnded
	if !faultsEnded && k.rng.chance(20) {
		m := codec.Message{Key: []byte{byte(1 + k.rng.below(4))}, Due: pick(&k.rng, []int64{0, 0, 0, k.site.wall() + k.rng.between(0, 8000), neverDue})}
		batch := codec.AppendMessage(codec.AppendMessagesHead(nil, codec.Producer{}, 1), &m)
		k.commit(fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: k.stream, Batch: batch}}}, func(bool) {})
		return
	}
	v, coll, ok := k.openStream()
	if !ok {
		return
	}
	defer func() { _ = v.Close() }()
	_, hasResults := v.Collection(reminderResultsName)
	// Only a connected owner of the partition delivers. It reloads its state if the term of ownership has changed.
	switch stored, owned := k.loadPartition(v, partition.Whole()); {
	case k.committing:
	case !owned || !k.connected || !hasResults:
		k.term = ""
	case k.term == stored.term || k.resumePartition(v, coll, stored):
		k.deliverAndCommit(v, coll)
	}
	k.pollPartitions(v, coll) // may take ownership of the partition
}

// resumePartition resumes from the stored checkpoint, and reports whether that succeeded.
func (k *reminderConsumer) resumePartition(v *fabric.View, coll *fabric.Collection, stored storedPartition) bool {
	tracker, position, failed, err := partition.Begin(v, coll, stored.Partition, stored.checkpoint)
	if !k.ok(err) {
		return false
	}
	k.term, k.tracker = stored.term, tracker
	k.machine = subscription.New(subscription.Config{Mode: subscription.KeyShared, Window: reminderWindow}, position)
	k.machine.RestoreAttempts(failed)
	k.parked, err = parking.Open(k, k.machine)
	return k.ok(err) && k.ok(k.machine.Join(workerID, reminderWindow))
}

// durableMessages returns the durable messages, starting at the batch with the number from.
func (k *reminderConsumer) durableMessages(v *fabric.View, coll *fabric.Collection, from uint64) (out []delivery.Message) {
	durable := store{k.site}.Progress().Vector
	k.ok(stream.EachBatch(v, coll, from, math.MaxUint64, func(_ uint64, batch []delivery.Message) bool {
		// The version vector omits former members, so only the batches of current ones are checked against it.
		if s := batch[0].Stamp; !durable.Covers(s) && k.core.Members().StateOf(s.Origin) == member.Joined {
			return false
		}
		out = append(out, batch...)
		return true
	}))
	return out
}

// offerMessages offers the state machine the parked messages that are due, then unread ones.
func (k *reminderConsumer) offerMessages(v *fabric.View, coll *fabric.Collection) {
	k.machine.Tick(time.Duration(k.site.mono()) * time.Millisecond)
	_, err := k.parked.Recall(k.site.wall())
	k.ok(err)
	_, after, room := k.machine.Wanted()
	unread := k.durableMessages(v, coll, after.Number+1)
	for _, m := range unread[:min(room, len(unread))] {
		offer := subscription.Message{ID: m.ID, Key: uint64(m.Key[0]), Delay: parking.Until(m.Due, k.site.wall())}
		offer.Done = !k.tracker.Wanted(m.Stamp, 0, nil) // the checkpoint already covers it
		if k.site.w.mutant == "overtaken-retry" {       // injected bug: bypass the parked messages of the same key
			k.machine.Offer([]subscription.Message{offer})
		} else {
			k.ok(k.parked.Offer([]parking.Message{{Message: offer, Ref: m.Ref()}}, k.site.wall()))
		}
	}
}

// deliverAndCommit handles what can be delivered, and commits the results with the checkpoint and the changes to the table of parked messages.
func (k *reminderConsumer) deliverAndCommit(v *fabric.View, coll *fabric.Collection) {
	if k.offerMessages(v, coll); k.machine.Demand() > 0 && !k.parked.Unstored() {
		return // there is nothing to deliver or to store
	}
	all, t, handled := k.durableMessages(v, coll, 0), fabric.Transaction{}, map[clock.Stamp]bool{}
	// A recalled message has a new ID, so it is found by its reference to the original.
	find := func(id subscription.ID) int {
		ref, _ := k.parked.Ref(id)
		return slices.IndexFunc(all, func(m delivery.Message) bool { return m.ID == id || m.Ref() == ref })
	}
	// Each delivery either fails and is retried later, or adds a result document to the transaction.
	for d, ok := k.machine.Next(); ok; d, ok = k.machine.Next() {
		i := find(d.ID)
		if i < 0 || !k.site.w.healed && k.rng.chance(15) { // a parked message may not be durable here yet
			k.ok(k.machine.Fail(d.ID, 2*time.Second))
			continue
		}
		k.checkDelivery(all[i], all[:i], func(s clock.Stamp) bool { return handled[s] || hasReminderResult(v, s) })
		if d.ID.Recalled() {
			k.site.w.count.Recalled++
		}
		handled[all[i].Stamp] = k.ok(k.machine.Done(d.ID))
		t.Writes = append(t.Writes, fabric.NewWrite(fabric.Insert, reminderResultsName, messageName(all[i].Stamp, 0), value.Object()))
	}
	// Add the changes to the table, with a copy of each newly parked message, and the checkpoint that advances past those messages.
	c, err := k.parked.Prepare(k.site.wall(), func(id subscription.ID) (parking.Copy, error) {
		m := &all[find(id)]
		return parking.Copy{Ref: m.Ref(), Due: m.Due, Data: m.EncodeCopy()}, nil
	})
	if !k.ok(err) {
		return
	}
	reached, next, err := k.tracker.Advance(v, coll, &c.Position)
	t.Positions = []fabric.PositionWrite{{Stream: k.stream, Cells: k.parkedTable(coll, partition.Whole()).Writes(c),
		Partition: &fabric.PartitionWrite{Key: k.subscription().Key(partition.Whole()), Term: k.term, Checkpoint: reached}}}
	k.committing = k.ok(err)
	if k.site.w.mutant == "unparked-position" { // injected bug: store the position without the parked messages
		t.Positions[0].Cells = nil
	}
	k.commit(t, func(ok bool) {
		if k.committing = false; !ok {
			k.term = ""
			return
		}
		k.tracker = next
		k.parked.MarkCommitted(c)
		k.machine.MarkStored(c.Change)
	})
}

func hasReminderResult(v *fabric.View, s clock.Stamp) bool {
	_, found, _ := v.Get(reminderResultsName, messageName(s, 0))
	return found
}

// checkDelivery checks that m is not delivered early or twice. If m is undelayed, it must not overtake an earlier undelayed message
// with the same key. It compares only messages that one replica published, whose order is the same at every location.
func (k *reminderConsumer) checkDelivery(m delivery.Message, earlier []delivery.Message, done func(clock.Stamp) bool) {
	if done(m.Stamp) || m.Due > k.site.wall() {
		k.site.w.fail(check.Delivery, k.site, "the reminder %v, due at %d, is delivered early or twice at %d", m.Stamp, m.Due, k.site.wall())
	}
	for _, e := range earlier {
		if m.Due == 0 && e.Due == 0 && e.Key[0] == m.Key[0] && e.Stamp.Origin == m.Stamp.Origin && !done(e.Stamp) {
			k.site.w.fail(check.Delivery, k.site, "the reminder %v overtakes %v", m.Stamp, e.Stamp)
		}
	}
}

// checkParked checks that in the end each location has either the result of a message, or the parked copy of one that is not due.
func checkParked(consumers []*reminderConsumer) {
	for _, k := range consumers {
		// Skip a location that is out of service, or has reopened the fabric since its consumer last ran.
		if !k.site.serves() || k.site.state.dead || k.core != k.site.core {
			continue
		}
		v, coll, ok := k.openStream()
		if !ok {
			continue
		}
		for _, m := range k.durableMessages(v, coll, 0) {
			parked, err := parking.ReadCopy(k, m.Ref())
			done := hasReminderResult(v, m.Stamp)
			bothOrNeither := done == (parked != nil)
			if k.ok(err) && (bothOrNeither || !done && m.Due < k.site.wall()-5000) {
				k.site.w.fail(check.Delivery, k.site, "the reminder %v, due at %d: done %v, parked %v", m.Stamp, m.Due, done, parked != nil)
			}
		}
		_ = v.Close()
	}
}
