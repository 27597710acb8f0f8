package sim

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"log/slog"
	"math"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// This workload of the deterministic simulator checks that pipelines (streaming SQL jobs) process each message exactly once. Locations
// publish sales to a stream, each in the transaction that writes its price. Two pipelines join the sales with the prices, and sum them in
// windows. Whatever faults are injected, their output rows must equal those of one computation over all messages.
//
// One pipeline partitions the stream by origin, the replica that published the message, and the other by message key. As in a Kafka
// consumer group, a partition has one owner at a time, here a location. Its term is a fencing token that changes with the owner.
//
// To test the checks themselves, a run may enable one deliberate bug, a mutant, which they must catch.
//
// Throughout, k.core is the location's open replica, and k.site.w the whole simulation.

const (
	salesName       = "sales"
	pricesName      = "prices"
	saleWindow      = 2000  // milliseconds
	lateSaleAgeMs   = 5000  // the age of late messages
	lateSaleKey     = "old" // the key of late messages
	stepEvents      = 15    // messages in a step, which is one transaction of a pipeline
	keyedPartitions = 3     // of the pipeline that is partitioned by key
	salesProgram    = `@App:placement('%s') @App:lateness('500 ms')
CREATE STREAM sales (at STRING, shop STRING, item STRING, pieces LONG); CREATE TABLE prices (_key STRING, price LONG);
CREATE TABLE %s (at STRING, shop STRING, since LONG, n LONG, sum LONG);
INSERT INTO %[2]s SELECT %s AS at, shop, windowStart() AS since, count() AS n, sum(pieces * price) AS sum
FROM sales AS s JOIN prices AS p ON s.item == p._key WINDOW TUMBLING_TIME(2 sec) GROUP BY %[3]s, shop;`
)

func pipelineCollections() []fabric.CollectionSpec {
	out := []fabric.CollectionSpec{sharedStream(salesName)}
	for _, name := range []string{pricesName, "origin", "key"} {
		out = append(out, fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection})
	}
	return out
}

// simPipeline runs a pipeline at one location, with the processor of the real runner. Its name, "origin" or "key", says how it is
// partitioned, and is also the name of its output collection.
type simPipeline struct {
	subscriber
	program   *pipelinerunner.Program
	parts     map[string]*pipelinePartition
	published int // counts the messages published here

	tables, staleTables map[string]*state.Table // cached window state by partition, for the mutant "kept-cache"
}

// pipelinePartition is a partition that the location owns.
type pipelinePartition struct {
	storedPartition
	tracker    *partition.Tracker // the position in the stream, as of the last commit
	processor  *pipelinerunner.Processor
	committing bool // a commit is in flight
}

// planPipelines starts both pipelines at a location.
func (w *world) planPipelines(s *site) {
	for _, spec := range []subscriptionSpec{{salesName, "origin", 0}, {salesName, "key", keyedPartitions}} {
		groupBy := "at"
		if spec.partitions > 0 {
			groupBy = "'all'"
		}
		d := &pipelinerunner.Definition{Name: spec.name, Text: fmt.Sprintf(salesProgram, spec.name, spec.name, groupBy)}
		k := &simPipeline{subscriber: subscriber{subscriptionSpec: spec, site: s, rng: w.rng.split(), connected: true}}
		var err error
		k.program, err = pipelinerunner.NewProgram(d, fabric.DefaultLimits().DocumentBytes, slog.New(slog.DiscardHandler))
		if err != nil {
			w.fail(check.Delivery, s, "the pipeline %s: %v", spec.name, err)
			return
		}
		k.program.StepEvents = stepEvents
		w.pipelines = append(w.pipelines, k)
		w.after(k.rng.between(500_000, 1_000_000), k.act)
	}
}

// act may publish, runs a step of each partition that the location owns, and schedules its next call. It stops publishing when
// fault injection ends.
func (k *simPipeline) act() {
	defer k.site.w.after(k.nextPause(), k.act)
	if !k.site.serves() || k.site.timing.bad { // the location takes no requests, or distrusts its clock
		return
	}
	if k.resetIfRestarted() || k.parts == nil {
		k.parts, k.tables, k.staleTables = map[string]*pipelinePartition{}, map[string]*state.Table{}, map[string]*state.Table{}
	}
	// Until the faults end, the consumer connects and disconnects at random. Only the pipeline "origin" publishes.
	toggle, faultsEnded := k.rng.chance(4), k.site.w.healed
	k.connected = k.connected != toggle || faultsEnded
	if byOrigin := k.partitions == 0; !faultsEnded && byOrigin && k.rng.chance(40) {
		k.publish()
	}
	v, coll, ok := k.openStream()
	if !ok {
		return
	}
	defer func() { _ = v.Close() }()
	if k.rng.chance(10) {
		k.checkRows(v, coll, false)
	}
	for _, part := range k.allPartitions() {
		if k.core != k.site.core || !k.site.serves() { // a commit has found the disk broken
			return
		}
		stored, owned := k.loadPartition(v, part)
		p := k.parts[part.Name]
		mustDiscard := !owned || !k.connected ||
			p != nil && (p.term != stored.term || !bytes.Equal(p.state, stored.state)) // the processor no longer matches what is stored
		if mustDiscard {
			if p != nil && !p.committing {
				delete(k.parts, part.Name)
			}
			continue
		}
		if p == nil {
			p = k.resumePartition(v, coll, stored)
		}
		if p != nil && !p.committing {
			k.step(v, coll, p)
		}
	}
	k.program.NextRound()
	k.pollPartitions(v, coll) // claims the partitions that the scheduler selects for this location
}

// publish publishes some messages, and writes the documents that they are joined with.
func (k *simPipeline) publish() {
	t, n := fabric.Transaction{}, 1+k.rng.below(3)
	batch := codec.AppendMessagesHead(nil, codec.Producer{}, n)
	for range n {
		k.published++
		item, shop := fmt.Sprint(k.site.name, "-", k.site.life, "-", k.published), fmt.Sprint("s", k.rng.below(4))
		price, m := k.rng.below(100), codec.Message{JSON: true}
		if k.rng.chance(5) {
			shop, m.EventTime = lateSaleKey, k.site.wall()-lateSaleAgeMs
		}
		m.Key = []byte(shop)
		m.Payload = fmt.Appendf(nil, `{"at":%q,"shop":%q,"item":%q,"pieces":%d,"price":%d}`, k.site.self, shop, item, 1+k.rng.below(9), price)
		batch = codec.AppendMessage(batch, &m)
		t.Writes = append(t.Writes, fabric.NewWrite(fabric.Insert, pricesName, item, value.Object(value.Member{Name: "price", Value: value.Int(int64(price))})))
	}
	t.Messages = []fabric.MessagesWrite{{Stream: salesName, Batch: batch}}
	k.commit(t, func(bool) {})
}

// resumePartition continues a partition from its stored checkpoint and state.
func (k *simPipeline) resumePartition(v *fabric.View, coll *fabric.Collection, stored storedPartition) *pipelinePartition {
	tracker, position, _, err := partition.Begin(v, coll, stored.Partition, stored.checkpoint)
	p := &pipelinePartition{storedPartition: stored, tracker: tracker}
	if err == nil {
		cursor := &pipelinerunner.Cursor{Self: k.site.self, Declaration: fabric.SubscriptionKey(coll, k.name), SubscriptionID: k.name, StreamID: coll.ID(), Tracker: tracker, Upto: position.Upto}
		p.processor, err = pipelinerunner.NewProcessor(v, pipelineTables{k.core.Streams().Tables(), k, stored.Name}, k.program, stored.Partition, cursor, stored.state)
	}
	if err != nil {
		k.site.w.fail(check.Delivery, k.site, "continuing the partition %s: %v", stored.Name, err)
		return nil
	}
	k.parts[stored.Name] = p
	return p
}

// publishedUpto returns the Unix millisecond up to which the location has all commits of an origin, or of all origins for 0.
// It serves as the pipeline's watermark, and mirrors fabric.Streams.PublishedUpto.
func (k *simPipeline) publishedUpto(origin clock.Origin) int64 {
	t := k.core.Watermark()
	if origin != 0 && origin == k.core.Self() {
		t = max(t, k.core.Progress(k.site.wall()).Vouched) // the location's own log is complete up to this time
	}
	return t.Millis()
}

// step processes the messages of a partition, and commits the output.
func (k *simPipeline) step(v *fabric.View, coll *fabric.Collection, p *pipelinePartition) {
	// The step may read messages that are not durable yet, because its own commit cannot become durable before them.
	noLimit := func(*fabric.Collection) (uint64, error) { return math.MaxUint64, nil }
	if err := p.processor.Read(v, k.publishedUpto(p.Origin), noLimit); err != nil {
		k.site.w.fail(check.Delivery, k.site, "reading the messages of the partition %s: %v", p.Name, err)
		return
	}
	if p.processor.Idle() {
		return
	}
	events := p.processor.Pending()
	out, _, err := p.processor.Run(v, flow.Step{Now: k.site.wall(), Random: k.rng.next, Find: pipelinerunner.Tables{View: v}.Find}, events, k.monotonic())
	if err != nil {
		k.site.w.fail(check.Delivery, k.site, "a step of the partition %s: %v", p.Name, err)
	}
	if out == nil {
		return
	}
	for _, faults := range out.Messages() { // these pipelines publish nothing but dead letters
		k.site.w.fail(check.Delivery, k.site, "the partition %s has faults: %q", p.Name, faults.Batch)
	}
	// One transaction stores the output rows, the processor's state and the position in the stream. It carries the term of
	// ownership, so that it fails if another location has taken the partition over.
	checkpoint, err := p.processor.Checkpoint(v)
	w, next := fabric.PartitionWrite{Key: fabric.PartitionKey(k.name, p.Name), Term: p.term, State: checkpoint.State}, p.tracker
	if err == nil {
		w.Checkpoint, next, err = p.tracker.Advance(v, coll, &checkpoint.Position)
	}
	if err == nil && k.site.w.mutant == "silent-late" { // drops late events without counting them
		w.State, err = withoutLate(w.State)
	}
	if err != nil {
		k.site.w.fail(check.Delivery, k.site, "advancing the partition %s: %v", p.Name, err)
		return
	}
	k.commitStep(p, fabric.Transaction{Writes: out.Writes, Cells: checkpoint.Cells, Positions: []fabric.PositionWrite{{Stream: k.stream, Partition: &w}}}, func() {
		p.tracker, p.state = next, w.State
		p.processor.Committed(&checkpoint, k.monotonic())
		k.site.w.count.Summed += uint64(events)
	})
}

func (k *simPipeline) monotonic() time.Duration {
	return time.Duration(k.site.w.now) * time.Microsecond
}

// withoutLate clears the count of late events in the record of a partition.
func withoutLate(stored []byte) ([]byte, error) {
	status, err := pipelinerunner.Describe(partition.Record{State: stored})
	counts := func(late uint64) (b []byte) {
		for _, n := range []uint64{status.Counts.Events, status.Counts.Rows, late, status.Counts.Faults} {
			b = binary.AppendUvarint(b, n)
		}
		return b
	}
	return bytes.Replace(stored, counts(status.Counts.Late), counts(0), 1), err
}

// commitStep commits a step, and discards the processor if that fails. Some commits fail as if the disk were full. Three
// mutants act here: "early-slice" commits the partition's checkpoint before its output rows, "kept-windows" keeps the
// processor after a failed commit, and "kept-cache" keeps only its cached state table.
func (k *simPipeline) commitStep(p *pipelinePartition, t fabric.Transaction, onCommit func()) {
	if k.site.w.mutant == "early-slice" && len(t.Writes) > 0 {
		rows := fabric.Transaction{Writes: t.Writes}
		t.Writes = nil
		defer k.site.later(k.rng.between(10_000, 1_000_000), func() { k.commit(rows, func(bool) {}) })
	}
	done := func(ok bool) {
		switch p.committing = false; {
		case ok:
			onCommit()
		case k.site.w.mutant == "kept-cache":
			k.injectStaleCache(p.Name)
			delete(k.parts, p.Name)
		case k.site.w.mutant != "kept-windows":
			delete(k.parts, p.Name)
		}
	}
	if p.committing = true; !k.site.w.healed && k.rng.chance(3) {
		done(false)
		return
	}
	k.commit(t, done)
}

// checkRows compares the rows with a computation over the messages that the location has. If final is set, every window must have its row.
func (k *simPipeline) checkRows(v *fabric.View, coll *fabric.Collection, final bool) {
	model := check.NewSales(saleWindow, k.partitions == 0, lateSaleKey)
	err := v.Batches(coll, 0, func(b fabric.Batch) bool {
		r, m := codec.ReadMessages(b.Data), codec.Message{}
		for r.Next(&m) {
			model.AddSale(b.Stamp.Time.Millis(), string(m.Payload))
		}
		return true
	})
	if err == nil {
		err = v.Each(k.name, "", false, func(d fabric.Document) bool { model.AddRow(string(d.Text)); return true })
	}
	// Sum the counts of late events in the stored states of all partitions.
	late := uint64(0)
	for _, part := range k.allPartitions() {
		if d, found, failed := v.Get(fabric.PartitionsCollection, fabric.PartitionKey(k.name, part.Name)); failed == nil && found {
			doc, _ := d.Value()
			stored, _ := fabric.StateIn(doc)
			status, _ := pipelinerunner.Describe(partition.Record{State: stored})
			late += status.Counts.Late
		}
	}
	if err != nil {
		k.site.w.fail(check.Delivery, k.site, "reading the output of pipeline %s: %v", k.name, err)
		return
	}
	k.site.w.report.Now = k.site.w.now
	model.Check(k.site.w.report, k.site.name, k.name, late, final)
	if final {
		k.site.w.count.Late = max(k.site.w.count.Late, late)
	}
}

// checkPipelines checks the complete output of all pipelines at the end of a run.
func (w *world) checkPipelines() {
	for _, k := range w.pipelines {
		if !k.site.serves() || k.site.state.dead || k.core != k.site.core {
			continue
		}
		if v, coll, ok := k.openStream(); ok {
			k.checkRows(v, coll, true)
			_ = v.Close()
		}
	}
}
