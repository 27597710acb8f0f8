package sim

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/sim/check"
	runner "github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/stream/subscription"
	"github.com/selvedge-db/selvedge/value"
)

// This workload checks exactly-once processing by a consumer group that spans all locations (a global subscription). Each
// simulated location (site) publishes tasks to a stream, and its consumers connect and disconnect at random.
//
// The subscription has one partition per publishing location. One location at a time owns a partition. A new owner stores a new
// fencing token (term), and continues from the last committed checkpoint.
//
// The transaction that acknowledges a task also writes a result document, so each task must end with exactly one. It also queues
// an outgoing request, which a second subscription sends (a transactional outbox). Poison tasks always fail. They, and no others,
// become dead letters ("faults") after consumerAttempts.
//
// The branches on world.mutant inject bugs on purpose, to prove that the checks find them.

const (
	tasksName            = "tasks"
	doneName             = "done"
	requestsName         = "requests"
	tasksSubscription    = "crew"   // the subscription of tasks
	requestsSubscription = "sender" // the subscription of requests
	consumerWindow       = 20
	consumerAttempts     = 3
	sharedRetention      = time.Hour
)

func (w *world) globalCollections() []fabric.CollectionSpec {
	if !w.cfg.Global {
		return nil
	}
	specs := pipelineCollections()
	if w.cfg.Parked { // the workload of delayed messages
		specs = append(specs, parkedCollections()...)
	}
	return append(specs, sharedStream(tasksName), sharedStream(requestsName),
		fabric.CollectionSpec{Name: doneName, Type: fabric.DocumentCollection}, fabric.PartitionsSpec(0))
}

// consumerGroup is the consumers of a shared subscription at one location.
type consumerGroup struct {
	subscriber
	parts     map[string]*consumerPartition // the partitions that this location owns
	published int
}

// consumerPartition runs the production consumer loop (runner.Run) on one partition; the loop calls Receive, Handle and Failed. To
// keep the simulation deterministic, the loop is a coroutine, which resumes when a commit is durable or messages may have arrived.
type consumerPartition struct {
	storedPartition
	k              *consumerGroup
	initialTracker *partition.Tracker       // as of resumePartition; selects the messages to deliver
	tracker        *partition.Tracker       // as of the last commit; computes the next checkpoint
	machine        *subscription.Machine    // decides what to deliver and when to retry
	unacked        map[subscription.ID]task // the messages that were offered to machine and are not acknowledged
	resume         func() (struct{}, bool)
	stop           func()
	yield          func(struct{}) bool
	running        bool // Run is executing
	committing     bool // it waits for a commit
	resultSeq      int  // makes the keys from resultKey unique
}

// task is a delivered message of either stream.
type task struct {
	id             subscription.ID
	name           string // the same at all locations
	payload        string
	failedAttempts int // earlier failed attempts
}

func (t *task) isPoison() bool { return strings.HasSuffix(t.payload, "!") }

var errPoison = errors.New("the message is poison")

// planGlobal starts the consumers of a location.
func (w *world) planGlobal(s *site) {
	for _, spec := range []subscriptionSpec{{tasksName, tasksSubscription, 0}, {requestsName, requestsSubscription, 0}} {
		k := &consumerGroup{subscriber: subscriber{subscriptionSpec: spec, site: s, rng: w.rng.split(), connected: s.index%2 == 0}}
		w.consumerGroups = append(w.consumerGroups, k)
		w.after(k.rng.between(500_000, 1_000_000), k.act)
	}
}

// act may connect or disconnect the consumers and publish tasks. It then runs the partitions that the location owns, and
// schedules its next call. Once fault injection has ended (healed), the consumers stay connected and nothing is published.
func (k *consumerGroup) act() {
	defer k.site.w.after(k.nextPause(), k.act)
	if !k.site.serves() || k.site.timing.bad { // the location takes no requests, or distrusts its clock
		return
	}
	if k.resetIfRestarted() {
		k.stopAll()
	}
	// Once fault injection has ended (healed), the consumers stay connected and no more tasks are published.
	toggle := k.rng.chance(4)
	k.connected = k.connected != toggle || k.site.w.healed
	if !k.site.w.healed && k.stream == tasksName && k.rng.chance(50) {
		k.publish()
	}
	v, coll, ok := k.openStream()
	if !ok {
		return
	}
	defer func() { _ = v.Close() }()
	if k.rng.chance(20) {
		k.checkResults(v, nil)
	}
	for _, part := range k.allPartitions() {
		if k.core != k.site.core || !k.site.serves() { // a commit has found the disk broken, so the replica (core) is gone
			return
		}
		stored, owned := k.loadPartition(v, part)
		p := k.parts[part.Name]
		if p != nil && !p.committing && (!owned || !k.connected || p.term != stored.term) {
			k.dropPartition(p) // unacknowledged messages are delivered again
			p = nil
		}
		if owned && k.connected && p == nil {
			p = k.resumePartition(v, coll, stored)
		}
		if p != nil && !p.committing {
			p.run()
		}
	}
	k.pollPartitions(v, coll) // may take over further partitions
}

// stopAll stops the coroutines of all partitions.
func (k *consumerGroup) stopAll() {
	for _, p := range k.parts {
		p.stop()
	}
	k.parts = map[string]*consumerPartition{}
}

func (k *consumerGroup) dropPartition(p *consumerPartition) {
	p.stop()
	delete(k.parts, p.Name)
}

// publish publishes one to three tasks, each of which may be poison.
func (k *consumerGroup) publish() {
	n := 1 + k.rng.below(3)
	batch := codec.AppendMessagesHead(nil, codec.Producer{}, n)
	for i := range n {
		k.published++
		text := fmt.Appendf(nil, "%s.%d.%d", k.site.name, k.published, i)
		if k.rng.chance(5) {
			text = append(text, '!')
		}
		batch = codec.AppendMessage(batch, &codec.Message{Payload: text})
	}
	k.commit(fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: tasksName, Batch: batch}}}, func(bool) {})
}

// resumePartition continues from the checkpoint of the previous owner.
func (k *consumerGroup) resumePartition(v *fabric.View, coll *fabric.Collection, stored storedPartition) *consumerPartition {
	if k.site.w.mutant == "forgotten-left" { // injected bug: skip what the previous owner left unacknowledged
		stored.checkpoint.Pending = nil
	}
	t, position, failed, err := partition.Begin(v, coll, stored.Partition, stored.checkpoint)
	if err != nil {
		k.site.w.fail(check.Delivery, k.site, "continuing with the partition %s: %v", stored.Name, err)
	}
	p := &consumerPartition{storedPartition: stored, k: k, initialTracker: t, tracker: t, unacked: map[subscription.ID]task{}}
	p.machine = subscription.New(subscription.Config{Mode: subscription.Shared, Backoff: time.Second, MaxBackoff: time.Second, Window: 2 * consumerWindow}, position)
	p.machine.RestoreAttempts(failed)
	if err := p.machine.Join(workerID, consumerWindow); err != nil {
		k.site.w.fail(check.Delivery, k.site, "joining: %v", err)
	}
	p.resume, p.stop = iter.Pull(func(yield func(struct{}) bool) {
		p.yield = yield
		err := runner.Run(context.Background(), p, consumerWindow)
		if !errors.Is(err, runner.ErrUnavailable) {
			k.site.w.fail(check.Delivery, k.site, "the consumer of partition %s stopped: %v", stored.Name, err)
		}
	})
	k.parts[stored.Name] = p
	return p
}

// run resumes the coroutine until it has to wait. If the coroutine ends, run forgets the partition, which may now have another owner.
func (p *consumerPartition) run() {
	p.running = true
	_, running := p.resume()
	if p.running = false; !running && p.k.parts[p.Name] == p {
		delete(p.k.parts, p.Name)
	}
}

// Receive implements consumer.Steps.
func (p *consumerPartition) Receive(_ context.Context, limit int) ([]task, error) {
	for {
		if got := p.take(limit); len(got) > 0 {
			return got, nil
		}
		if !p.yield(struct{}{}) {
			return nil, runner.ErrUnavailable
		}
	}
}

// take returns up to limit durable messages.
func (p *consumerPartition) take(limit int) (out []task) {
	k := p.k
	v := k.core.NewView(k.site.wall())
	defer func() { _ = v.Close() }()
	coll, ok := v.Collection(k.stream)
	if !ok {
		return nil
	}
	p.machine.Tick(time.Duration(k.site.mono()) * time.Millisecond)
	// Feed p.machine from the stream. It requests the unacknowledged messages that it must reload or, if there are none, up to room
	// new ones. Reading stops at a batch that is not yet durable here, if its publisher is still a member of the fabric.
	requested, after, room := p.machine.Wanted()
	from, wanted := after.Number, map[subscription.ID]bool{}
	for _, id := range requested {
		from, wanted[id] = min(from, id.Number), true
	}
	var offered []subscription.Message
	durable := store{k.site}.Progress().Vector
	err := v.Batches(coll, from, func(b fabric.Batch) bool {
		if !durable.Covers(b.Stamp) && k.core.Members().StateOf(b.Stamp.Origin) == member.Joined {
			return false
		}
		r, m := codec.ReadMessages(b.Data), codec.Message{}
		for i := b.First; r.Next(&m); i++ {
			id := subscription.ID{Number: b.Number, Index: i}
			fitsAsNew := len(requested) == 0 && after.Less(id) && len(offered) < room
			if (wanted[id] || fitsAsNew) && p.initialTracker.Wanted(b.Stamp, i, nil) {
				offered = append(offered, subscription.Message{ID: id})
				p.unacked[id] = task{id: id, name: messageName(b.Stamp, int(i)), payload: string(m.Payload)}
			}
		}
		return len(requested) > 0 || len(offered) < room
	})
	if err != nil {
		k.site.w.fail(check.Delivery, k.site, "reading messages: %v", err)
	}
	p.machine.Offer(offered)
	for len(out) < limit {
		d, ok := p.machine.Next()
		if !ok {
			break
		}
		t := p.unacked[d.ID]
		t.failedAttempts = int(d.Failed)
		out = append(out, t)
	}
	return out
}

// Handle implements consumer.Steps. It sends queued requests, or it commits a result document and a queued request for each task.
func (p *consumerPartition) Handle(ctx context.Context, list []task) error {
	k := p.k
	if k.stream == requestsName {
		for i := range list {
			k.site.w.sent = append(k.site.w.sent, sentRequest{list[i].payload, k.site.self})
		}
		return p.acknowledge(fabric.Transaction{}, list)
	}
	t := fabric.Transaction{}
	batch := codec.AppendMessagesHead(nil, codec.Producer{}, len(list))
	for i := range list {
		m := &list[i]
		if m.isPoison() && k.site.w.mutant == "shared-attempts" {
			return p.failAll(ctx, list)
		}
		if m.isPoison() {
			return errPoison
		}
		result := p.resultKey(m, "done")
		t.Writes = append(t.Writes, fabric.NewWrite(fabric.Insert, doneName, result, value.Object()))
		batch = codec.AppendMessage(batch, &codec.Message{Payload: []byte(result)})
		if k.site.w.mutant == "early-requests" {
			k.site.w.sent = append(k.site.w.sent, sentRequest{result, k.site.self})
		}
	}
	t.Messages = []fabric.MessagesWrite{{Stream: requestsName, Batch: batch}}
	return p.acknowledge(t, list)
}

// failAll is an injected bug that counts a failed attempt for every message in a batch with a poison message.
func (p *consumerPartition) failAll(ctx context.Context, list []task) error {
	for i := range list {
		if err := p.Failed(ctx, list[i], errPoison); err != nil {
			return err
		}
	}
	return nil
}

// resultKey returns the key of the document that records the outcome of a message. Each attempt gets a different key.
func (p *consumerPartition) resultKey(m *task, kind string) string {
	p.resultSeq++
	return fmt.Sprint(m.name, ":", kind, ":", m.payload, ":", p.k.site.name, ":", p.k.site.life, ":", p.term, ":", p.resultSeq)
}

// Failed implements consumer.Steps. After the last attempt the message becomes a dead letter.
func (p *consumerPartition) Failed(_ context.Context, m task, cause error) error {
	if !errors.Is(cause, errPoison) {
		return cause
	}
	if m.failedAttempts+1 < consumerAttempts {
		if err := p.machine.Fail(m.id, 0); err != nil {
			p.k.site.w.fail(check.Delivery, p.k.site, "failing %v: %v", m.id, err)
		}
		return p.acknowledge(fabric.Transaction{}, nil)
	}
	return p.acknowledge(fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, doneName, p.resultKey(&m, "fault"), value.Object())}}, []task{m})
}

// acknowledge commits the results of messages, and advances the partition in the same transaction. It fails at random, as if the disk
// were full.
func (p *consumerPartition) acknowledge(t fabric.Transaction, list []task) error {
	k := p.k
	if !k.site.w.healed && k.rng.chance(3) {
		return runner.ErrUnavailable
	}
	for i := range list {
		if !p.machine.PrepareAck(workerID, list[i].id) {
			k.site.w.fail(check.Delivery, k.site, "%v is not held", list[i].id)
		}
	}
	v := k.core.NewView(k.site.wall())
	coll, _ := v.Collection(k.stream)
	position, change := p.machine.Position()
	reached, next, err := p.tracker.Advance(v, coll, &position) // converts the local position into a checkpoint for all locations
	if _ = v.Close(); err != nil {
		k.site.w.fail(check.Delivery, k.site, "advancing the partition %s: %v", p.Name, err)
	}
	key := fabric.PartitionKey(k.name, p.Name)
	t.Positions = []fabric.PositionWrite{{Stream: k.stream, Partition: &fabric.PartitionWrite{Key: key, Term: p.term, Checkpoint: reached}}}
	switch {
	case k.site.w.mutant == "slice-first" && k.rng.chance(10): // injected bug: acknowledge without the results
		t.Writes = nil
	case k.site.w.mutant == "unfenced-slice": // injected bug: store the checkpoint without checking the term
		doc := value.Object(value.Member{Name: "reached", Value: value.String(fabric.CheckpointText(&reached))})
		t.Writes, t.Positions = append(t.Writes, fabric.NewWrite(fabric.UpsertPatch, fabric.PartitionsCollection, key, doc)), nil
	}
	if !p.commitAndWait(t) {
		return runner.ErrUnavailable
	}
	for i := range list {
		p.machine.FinishAck(list[i].id, true)
		delete(p.unacked, list[i].id)
	}
	k.site.w.count.Shared += uint64(len(list))
	p.tracker = next
	p.machine.MarkStored(max(change, p.machine.Change()))
	return nil
}

// commitAndWait commits a transaction, and waits for its outcome.
func (p *consumerPartition) commitAndWait(t fabric.Transaction) (ok bool) {
	p.committing = true
	p.k.commit(t, func(done bool) {
		if p.committing, ok = false, done; !p.running && p.k.parts[p.Name] == p {
			p.run()
		}
	})
	for p.committing {
		if !p.yield(struct{}{}) {
			return false
		}
	}
	return ok
}

func messageName(s clock.Stamp, index int) string { return s.String() + "-" + strconv.Itoa(index) }

// sentRequest is a request that an external server received.
type sentRequest struct {
	result string // the result that caused it
	origin clock.Origin
}

// checkResults checks that no message was handled twice. At the end of a run, published lists all messages: then each must have
// a result, and the sent requests must match the results.
func (k *consumerGroup) checkResults(v *fabric.View, published []string) {
	if k.stream != tasksName {
		return
	}
	var results []string
	err := v.Each(doneName, "", false, func(d fabric.Document) bool {
		results = append(results, d.Key)
		return true
	})
	if err != nil {
		return // the collection is not here yet
	}
	k.site.w.report.Now = k.site.w.now
	check.HandledOnce(k.site.w.report, k.site.name, results, published)
	if published == nil {
		return
	}
	sent := map[string]bool{}
	for _, e := range k.site.w.sent {
		// A sent request must have a result only if its sender is still a member: the last commits of a removed location may be lost.
		sent[e.result] = sent[e.result] || k.core.Members().StateOf(e.origin) == member.Joined
	}
	check.SentAsCommitted(k.site.w.report, k.site.name, results, sent)
}

// stopShared stops the coroutines that still wait for messages or commits.
func (w *world) stopShared() {
	for _, k := range w.consumerGroups {
		k.stopAll()
	}
}

// checkGlobal checks at the end of a run that each message has been handled exactly once.
func (w *world) checkGlobal() {
	checkParked(w.reminders)
	for _, k := range w.consumerGroups {
		if !k.site.serves() || k.site.state.dead || k.core != k.site.core {
			continue
		}
		v := k.site.core.NewView(k.site.wall())
		if coll, ok := v.Collection(tasksName); ok {
			published := []string{}
			_ = v.Batches(coll, 0, func(b fabric.Batch) bool {
				for i := range messageCount(&b) {
					published = append(published, messageName(b.Stamp, i))
				}
				return true
			})
			k.checkResults(v, published)
		}
		_ = v.Close()
	}
}
