package parking

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// harness runs a Lot and its subscription state machine over an in-memory stream. A Lot parks delayed and failed messages: it
// moves them to the cells (key-value pairs) of a state table, and recalls them when they are due. Message i is alone in batch
// i+1.
type harness struct {
	config         subscription.Config
	rng            *rand.Rand
	mutant         string // the name of a deliberately injected bug, or ""
	nowMs          int64
	messages       []messageState
	cells          state.Memory
	position       subscription.Position
	parkingAllowed bool
	cellsWritten   int // by all commits
	err            error

	machine *subscription.Machine
	lot     *Lot
	held    []subscription.Delivery // delivered, and not yet acknowledged, failed or released
	pending *Commit
	acked   []bool // by message, at the time when pending was prepared
}

type messageState struct {
	key            uint64
	due, retryAt   int64
	held           bool
	consumer       uint64 // the consumer of its last delivery
	acked, durable bool   // whether it is acknowledged, and whether that is committed
}

func (w *harness) ReadParked(read func(*View) error) error {
	table := state.NewTable(state.NewCache(0), w.cells.Bytes())
	table.Begin(&w.cells)
	return read(&View{Table: table, Accepts: w.parkingAllowed, BatchOf: func(s clock.Stamp) (uint64, bool, error) { return uint64(s.Time), true, nil }})
}

func (w *harness) recordError(err error) { w.err = errors.Join(w.err, err) }

func refOf(id subscription.ID) Ref {
	return Ref{Stamp: clock.Stamp{Time: clock.Time(id.Number), Origin: 1}}
}

func (w *harness) indexOf(id subscription.ID) int {
	if ref, recalled := w.lot.Ref(id); recalled {
		return int(ref.Stamp.Time) - 1
	}
	return int(id.Number) - 1
}

func (w *harness) restart() {
	w.machine, w.held, w.pending = subscription.New(w.config, w.position), nil, nil
	var err error
	w.lot, err = Open(w, w.machine)
	w.recordError(errors.Join(err, w.machine.Join(1, 3), w.machine.Join(2, 2)))
	for i := range w.messages {
		m := &w.messages[i]
		m.acked, m.held, m.retryAt = m.durable, false, 0
	}
	w.advanceTime(0)
}

func (w *harness) advanceTime(ms int64) {
	w.nowMs += ms
	w.machine.Tick(time.Duration(w.nowMs) * time.Millisecond)
}

// offerMessages recalls the parked messages that are due, and offers the messages of the stream that the machine asks for.
func (w *harness) offerMessages() {
	if w.pending != nil && (w.lot.OfferNeedsCommit() || len(w.pending.parked) > 0) {
		return
	}
	ids, after, limit := w.machine.Wanted()
	if len(ids) == 0 {
		if w.pending == nil {
			_, err := w.lot.Recall(w.nowMs)
			w.recordError(err)
		}
		for n := after.Number + 1; n <= uint64(len(w.messages)) && len(ids) < limit; n++ {
			ids = append(ids, subscription.ID{Number: n})
		}
	}
	var list []Message
	for _, id := range ids {
		m := w.messages[id.Number-1]
		list = append(list, Message{subscription.Message{ID: id, Key: m.key, Delay: Until(m.due, w.nowMs)}, refOf(id)})
	}
	if w.mutant == "a key overtakes its retry" {
		w.lot.offer(list, nil, w.nowMs)
		return
	}
	w.recordError(w.lot.Offer(list, w.nowMs))
}

func (w *harness) deliver() {
	for d, ok := w.machine.Next(); ok; d, ok = w.machine.Next() {
		i := w.indexOf(d.ID)
		m := &w.messages[i]
		if m.acked || m.held || w.nowMs < max(m.due, m.retryAt) {
			w.recordError(fmt.Errorf("at %d, message %d is delivered: %+v", w.nowMs, i, *m))
		}
		isUndeliveredOfKey := func(e messageState) bool { return e.key == m.key && e.due == 0 && !e.acked && !e.held }
		if w.lot.isOrderedKey(m.key) && m.due == 0 && slices.ContainsFunc(w.messages[:i], isUndeliveredOfKey) {
			w.recordError(fmt.Errorf("message %d overtakes %d", i, slices.IndexFunc(w.messages, isUndeliveredOfKey)))
		}
		m.held, m.consumer, w.held = true, d.Consumer, append(w.held, d)
	}
}

// finishDelivery fails w.held[i] if delayMs is positive, releases it if delayMs is negative, and otherwise acknowledges it.
func (w *harness) finishDelivery(i int, delayMs int64) {
	id := w.held[i].ID
	m := &w.messages[w.indexOf(id)]
	switch m.held, w.held = false, slices.Delete(w.held, i, i+1); {
	case delayMs > 0:
		m.retryAt = w.nowMs + delayMs
		w.recordError(w.machine.Fail(id, time.Duration(delayMs)*time.Millisecond))
	case delayMs < 0:
		w.machine.Release(id)
	default:
		m.acked = true
		w.recordError(w.machine.Done(id))
	}
}

// acknowledgeLate lets a consumer try to acknowledge a message that may be parked.
func (w *harness) acknowledgeLate() {
	i, consumer := len(w.messages)-1-w.rng.IntN(min(len(w.messages), 12)), 1+w.rng.Uint64N(2)
	m, id := &w.messages[i], subscription.ID{Number: uint64(i + 1)}
	if w.pending != nil || !w.lot.Acknowledge(consumer, id, refOf(id), w.machine.Done) {
		return
	}
	if m.acked = true; m.held || m.consumer != consumer {
		w.recordError(fmt.Errorf("consumer %d acknowledges message %d: %+v", consumer, i, *m))
	}
}

// prepare builds the next commit. Without copies, it parks only messages that were recalled.
func (w *harness) prepare(copies bool) {
	copyOf := func(id subscription.ID) (Copy, error) {
		return Copy{refOf(id), w.messages[id.Number-1].due, []byte("x")}, nil
	}
	if !copies {
		copyOf = nil
	}
	var err error
	w.pending, err = w.lot.Prepare(w.nowMs, copyOf)
	w.recordError(err)
	w.acked = w.acked[:0]
	for _, m := range w.messages {
		w.acked = append(w.acked, m.acked)
	}
}

func (w *harness) commit() {
	c := w.pending
	if c == nil {
		return
	}
	if w.mutant != "a position without its cells" {
		w.cells.Apply(c.Cells)
	}
	w.position, w.pending, w.cellsWritten = c.Position, nil, w.cellsWritten+len(c.Cells.Cells)
	w.lot.MarkCommitted(c)
	w.machine.MarkStored(c.Change)
	for i, acked := range w.acked {
		w.messages[i].durable = acked
	}
}

// round runs one iteration of the delivery loop. It finishes each delivery as delayMs specifies for that message (see finishDelivery).
func (w *harness) round(delayMs func(index int) int64) {
	w.offerMessages()
	for w.deliver(); len(w.held) > 0; {
		w.finishDelivery(0, delayMs(w.indexOf(w.held[0].ID)))
	}
	if w.lot.Unstored() {
		w.prepare(true)
		w.commit()
	}
}

func (w *harness) randomStep() {
	if len(w.messages) > 0 && w.rng.IntN(4) == 0 {
		w.acknowledgeLate()
	}
	switch n := w.rng.IntN(100); {
	case n < 12:
		w.messages = append(w.messages, messageState{key: w.rng.Uint64N(4), due: w.rng.Int64N(4) / 3 * (w.nowMs + w.rng.Int64N(100))})
	case n < 27:
		w.offerMessages()
	case n < 42:
		w.deliver()
	case n < 67 && len(w.held) > 0:
		w.finishDelivery(w.rng.IntN(len(w.held)), []int64{0, 0, 0, -1, 2, 40}[w.rng.IntN(6)])
	case n < 75:
		w.advanceTime(w.rng.Int64N(6))
	case n < 85:
		w.prepare(n < 82) // replaces any pending commit, as if that had failed
	case n < 98:
		w.commit()
	case n < 99:
		w.parkingAllowed = w.rng.IntN(5) > 0
	default:
		w.restart()
	}
}

// runSeed returns the violations of a random run. Some runs start with parking disabled, as under an older version.
func runSeed(seed uint64, mutant string) error {
	modes := []subscription.Mode{subscription.KeyShared, subscription.Shared, subscription.KeyShared, subscription.Failover}
	w := &harness{rng: rand.New(rand.NewPCG(seed, 0)), mutant: mutant, nowMs: 1, parkingAllowed: seed%5 > 0}
	w.config = subscription.Config{Mode: modes[seed%4], Window: 2 + w.rng.IntN(20)}
	w.restart()
	for i := 0; i < 600 && w.err == nil; i++ {
		w.randomStep()
	}
	w.commit()
	for i := 0; i < 200 && w.err == nil; i++ {
		w.advanceTime(10)
		w.round(func(int) int64 { return 0 })
	}
	if i := slices.IndexFunc(w.messages, func(m messageState) bool { return !m.durable }); i >= 0 && w.err == nil {
		return fmt.Errorf("message %d is lost", i)
	}
	if h := w.lot.header; w.err == nil && (w.cells.Len() > 1 || h.messages != 0 || h.queues != 0 || len(w.lot.ids)+len(w.lot.queues)+len(w.lot.failures) > 0) {
		return fmt.Errorf("%d cells are left, with the header %+v", w.cells.Len(), h)
	}
	return w.err
}

func TestRandomRuns(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testsize.Of(100, 10_000)) {
		if err := runSeed(seed, ""); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func TestMutantsFail(t *testing.T) {
	t.Parallel()
	for mutant, want := range map[string]string{"a position without its cells": "is lost", "a key overtakes its retry": "overtakes"} {
		caught := false
		for seed := uint64(0); seed < 20 && !caught; seed++ {
			caught = strings.Contains(fmt.Sprint(runSeed(seed, mutant)), want)
		}
		if !caught {
			t.Errorf("%s: no run fails", mutant)
		}
	}
}

// newBlockedHarness has one delayed message, and queued messages of one key, the first of which keeps failing. retry runs its next attempt.
func newBlockedHarness(queued int) (w *harness, retry func()) {
	w = &harness{nowMs: 1, parkingAllowed: true, config: subscription.Config{Mode: subscription.KeyShared, Window: 100}}
	w.messages = append(slices.Repeat([]messageState{{key: 7}}, queued), messageState{due: 5000})
	w.restart()
	retry = func() {
		for range 20 {
			w.round(func(index int) int64 { return max(-1, int64(100-index*1000)) })
		}
		w.advanceTime(100)
	}
	retry()
	return w, retry
}

func TestARetryDoesNotRewriteItsQueue(t *testing.T) {
	t.Parallel()
	w, retry := newBlockedHarness(1000)
	w.cellsWritten = 0
	if retry(); w.err != nil || w.cellsWritten != 5 || w.lot.header.messages != 1001 || len(w.lot.recalled) > 0 {
		t.Errorf("a retry writes %d cells; %d messages are parked, %d in memory: %v", w.cellsWritten, w.lot.header.messages, len(w.lot.recalled), w.err)
	}
}

func TestCellsKeepTheirFormat(t *testing.T) {
	t.Parallel()
	const sample = `
h=0106020003ca0101000000000000000300000001
k0000000000000007=ca010102
m00000000000000010000000100000000=78
m00000000000000020000000100000000=78
m00000000000000030000000100000000=78
q00000000000000070000000000000001=ca01010000000000000001000000010007010201
q00000000000000070000000000000002=02020000000000000002000000010007000201
t80000000000000650000000000000001=ca01010000000000000001000000010007010201
t80000000000013880000000000000003=904e03000000000000000300000001000000904e00`
	w, _ := newBlockedHarness(2)
	got := ""
	w.recordError(w.cells.Scan(nil, nil, false, func(key, value []byte) bool { got += fmt.Sprintf("\n%c%x=%x", key[0], key[1:], value); return true }))
	if got != sample || w.err != nil {
		t.Errorf("the cells are%s\n%v", got, w.err)
	}
}

// FuzzDamagedCell checks that no value of a cell makes a lot panic or loop.
func FuzzDamagedCell(f *testing.F) {
	f.Add(uint8(0), []byte{2})
	f.Add(uint8(7), (&entry{queued: true}).encode())
	f.Fuzz(func(_ *testing.T, skip uint8, value []byte) {
		w, _ := newBlockedHarness(2)
		damaged := state.Cell{Value: value}
		w.recordError(w.cells.Scan(nil, nil, false, func(key, _ []byte) bool { damaged.Key = slices.Clone(key); skip--; return skip != 255 }))
		w.cells.Apply(state.Changes{Cells: []state.Cell{damaged}})
		w.restart()
		w.advanceTime(5000)
		w.offerMessages()
		for d, ok := w.machine.Next(); ok; d, ok = w.machine.Next() {
			w.recordError(w.machine.Done(d.ID))
		}
		w.prepare(true)
	})
}
