package api

import (
	"context"
	"encoding/base64"
	"errors"
	"strconv"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/streaming"
	"github.com/selvedge-db/selvedge/compute/subscription"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A step of a pipeline is one transaction: the positions in its streams, what the windows hold, the rows and the faults.

const (
	stepEvents   = 5000    // messages after which a step reads no further batch
	stepBytes    = 4 << 20 // likewise, of their payloads
	statePace    = 20      // bytes of state that may be written for each microsecond
	positionMost = 10 * time.Second
	stepWithin   = 100 * time.Second // for a transaction
	stepAttempts = 10                // of one step, before the pipeline rests
	mostDepth    = 16                // pipelines one after the other
	depthName    = rows.DepthProperty
)

// pipedSlice is a slice on its way through a pipeline.
type pipedSlice struct {
	slice   *slice // nil with the placement everywhere: then the location keeps what it has come to in a document of its own
	pipe    *piping
	run     *flow.Run
	state   []byte        // of run, as it was stored last
	tails   []*tail       // of each stream that it reads
	stored  time.Duration // when the last transaction was
	next    time.Duration // the earliest time of the next one
	events  []flow.Event
	of      []streaming.Message // of each event
	taken   int                 // how many of them run has
	more    bool                // there are further ones
	adopted bool                // run has more than what is stored: it comes from the state of another program
}

// step takes in what the streams have for the slice. It tells whether there is more, and how long the next step can wait.
func (x *pipedSlice) step(ctx context.Context, origin clock.Origin) (more bool, wait time.Duration, err error) {
	s := x.pipe.service
	if early := x.next - s.clock.Monotonic(); early > 0 {
		return false, early, nil
	}
	upto := int64(0)
	if x.run.Wait() > 0 || x.pipe.plan.Program.Placement != pipeline.ByOrigin {
		upto = x.knownUpto(origin)
	}
	if x.taken < len(x.events) {
		upto = 0 // there may be later ones
	}
	if more, err = x.collect(ctx); err != nil {
		return false, 0, err
	}
	if more {
		upto = 0
	}
	if x.taken == len(x.events) && x.run.Wait() == 0 {
		if x.took(0); !x.moved() && !x.adopted {
			return false, pipelineIdle, nil
		}
	}
	turn, end := UpkeepTurn(ctx, s, x.pipe.call.Tenant)
	defer end(0)
	left, err := x.process(ctx, turn, upto)
	if err != nil {
		return false, 0, err
	}
	wait = pipelineIdle
	if ms := x.run.Wait(); ms > 0 {
		wait = min(wait, time.Duration(ms)*time.Millisecond)
	}
	return more || left, wait, nil
}

// process runs the events at hand through the program and commits the outcome. It tells whether the program has more to do.
//
// Rows for collections without promises are committed as one batch. When that is refused, and where promises apply, each row is written in an
// interactive transaction as soon as it is made, so that exactly the refused rows become faults. A failed attempt is undone and repeated.
func (x *pipedSlice) process(ctx context.Context, turn rows.Turn, upto int64) (more bool, err error) {
	var writer *rowWriter
	defer func() { writer.close() }()
	if constrained := x.pipe.constrainedTables(); len(constrained) > 0 {
		if writer, err = newRowWriter(x.pipe.call.Fabric, constrained); err != nil {
			return false, err
		}
	}
	for attempt, limit := 1, len(x.events)-x.taken; ; attempt++ {
		undo := x.checkpoint()
		more, err = x.attempt(ctx, turn, upto, limit, writer)
		if err == nil || ctx.Err() != nil || attempt == stepAttempts || !ofDocument(err) {
			return more, err
		}
		if err := undo(); err != nil {
			return false, err
		}
		if writer == nil {
			writer, err = newRowWriter(x.pipe.call.Fabric, nil)
		} else {
			limit, err = (limit+3)/4, writer.again(ctx) // a shorter step meets fewer concurrent writes
		}
		if err != nil {
			return false, err
		}
	}
}

// checkpoint returns a function that takes the slice back to where it is now, with the windows as they were stored last.
func (x *pipedSlice) checkpoint() (undo func() error) {
	taken, done := x.taken, make([]subscription.ID, len(x.tails))
	for i, t := range x.tails {
		done[i] = t.done
	}
	return func() (err error) {
		for i, t := range x.tails {
			t.done = done[i]
		}
		x.taken = taken
		x.run, x.adopted, err = x.pipe.resumed(x.state)
		return err
	}
}

// attempt runs up to limit events through the program and commits the outcome. writer is nil for one batch.
func (x *pipedSlice) attempt(ctx context.Context, turn rows.Turn, upto int64, limit int, writer *rowWriter) (more bool, err error) {
	s, first := x.pipe.service, x.taken
	if more = first+limit < len(x.events); more {
		upto = 0
	}
	tables := joinedTables{view: x.pipe.call.Fabric.View()}
	step := flow.Step{Events: x.events[first : first+limit], Now: s.Now(), Random: s.globals.rand.Uint64, Upto: upto, Find: tables.find}
	if writer != nil {
		writer.attach(&step)
	}
	result := x.run.Do(&step)
	shut(tables.view)
	x.took(result.Taken)
	quiet := result.Taken+len(result.Rows)+len(result.Faults) == 0 && !result.Fired && !x.adopted
	if !quiet || x.moved() && s.clock.Monotonic()-x.stored >= positionMost { // messages of other slices have passed
		out := x.outcome(&result, x.of[first:])
		out.writer = writer
		err = x.commit(ctx, &fabric.Transaction{Turn: turn}, out)
	}
	return more || result.More, err
}

// depthOf tells how many pipelines a message comes from, one after the other.
func depthOf(m *streaming.Message) uint8 {
	if m.Properties == nil {
		return 0
	}
	depth, _ := value.Lazy(m.Properties).Get(depthName)
	n, err := strconv.ParseUint(depth.Str(), 10, 8)
	if err != nil {
		return 0
	}
	return uint8(n)
}

// commit stores what came of a step, with the state and the positions behind it.
func (x *pipedSlice) commit(ctx context.Context, t *fabric.Transaction, out *outcome) error {
	if x.slice == nil {
		ctx = context.WithoutCancel(ctx) // the next home reads the stored state, so the commit must end first
	}
	ctx, cancel := context.WithTimeout(ctx, stepWithin)
	defer cancel()
	if len(out.streams) > 0 { // one of them may have been created again
		if err := addPipelineSources(ctx, x.pipe.call.Fabric, x.pipe.name, x.pipe.plan.Program); err != nil {
			return ended(err)
		}
	}
	tails, err := x.advanced()
	if err != nil {
		return err
	}
	stored := func() {}
	if x.slice != nil {
		i := 0
		for x.tails[i].now != nil {
			i++
		}
		if t.Positions, stored, err = x.slice.after(&subscription.Position{Upto: x.tails[i].done}); err != nil {
			return err
		}
	}
	windows := x.run.State()
	state := appendTails(tails, windows)
	if t.Writes, t.Messages = x.keep(t, state), out.batches(); out.writer != nil {
		err = out.writer.commit(ctx, t)
	} else {
		t.Writes = append(out.writes, t.Writes...)
		_, err = x.pipe.call.Fabric.Commit(ctx, *t)
	}
	switch {
	case fabric.CodeOf(err) == fabric.SliceMoved:
		return errors.Join(streaming.ErrMoved, err)
	case err != nil:
		return ended(err)
	}
	stored()
	for _, tail := range x.tails {
		tail.now, tail.saved = tail.next, tail.done
	}
	if x.slice != nil {
		x.slice.state = state
	}
	x.state, x.stored, x.adopted = windows, x.pipe.service.clock.Monotonic(), false
	x.next = x.stored + time.Duration(len(state)/statePace)*time.Microsecond
	return nil
}

// advanced gives the positions that are part of the state.
func (x *pipedSlice) advanced() (out []tailState, err error) {
	v := x.pipe.call.Fabric.View()
	defer shut(v)
	for _, t := range x.tails {
		if t.now == nil {
			continue
		}
		in, err := streamIn(v, t.name)
		if err != nil {
			return nil, err
		}
		one := tailState{id: t.id}
		if one.reached, t.next, err = t.now.Advance(v, in, &subscription.Position{Upto: t.done}); err != nil {
			return nil, err
		}
		out = append(out, one)
	}
	return out, nil
}

// keep puts a state where the slice has it: with its position, or into a document of this location.
func (x *pipedSlice) keep(t *fabric.Transaction, state []byte) []fabric.Write {
	if x.slice != nil {
		t.Positions[0].Slice.State = state
		return nil
	}
	doc := value.Object(value.Member{Name: "state", Value: value.String(base64.StdEncoding.EncodeToString(state))})
	return []fabric.Write{fabric.NewWrite(fabric.Upsert, pipelineStates, x.pipe.stateKey(), doc)}
}

// ofDocument tells whether an error comes from what is written, so that the rest of a step can go on without it.
func ofDocument(err error) bool {
	switch fabric.CodeOf(err) {
	case fabric.SliceMoved, fabric.CollectionNotFound: // it waits until the collection is there again
		return false
	}
	return !AsError(err).Undecided() && !errors.Is(err, streaming.ErrMoved) && !errors.Is(err, streaming.ErrGone)
}
