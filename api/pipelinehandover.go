package api

import (
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/slicing"
	"github.com/selvedge-db/selvedge/compute/streaming"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/value"
)

// With the placement origin, each incarnation of a location has a slice, but totals and windows belong to the location. So a slice hands its state
// over to that of the next incarnation, in two steps that need no common home:
//
//  1. The home of the old slice handles its last messages and marks it as final. A final slice takes no more steps.
//  2. The new slice waits for that mark, and starts from the state of the final slice.

// incarnations are the members with the name of one slice's location.
type incarnations struct {
	own     member.Member
	earlier []member.Member
	// previous and next are the neighbours of own in time. Their Origin is 0 when there is none.
	previous, next member.Member
}

func incarnationsOf(f *fabric.Fabric, origin clock.Origin) (out incarnations) {
	_, members := fabric.Standing(f)
	var known bool
	if out.own, known = members.ByOrigin(origin); !known {
		return out
	}
	for _, m := range members.Members() {
		switch {
		case m.Name != out.own.Name:
		case m.Incarnation < out.own.Incarnation:
			if out.earlier = append(out.earlier, m); m.Incarnation > out.previous.Incarnation {
				out.previous = m
			}
		case m.Incarnation > out.own.Incarnation && (out.next.Origin == 0 || m.Incarnation < out.next.Incarnation):
			out.next = m
		}
	}
	return out
}

// storedSlice is the document of an origin's slice.
type storedSlice struct {
	slicing.Slice
	claimed bool // it has a term
	final   bool
	state   []byte
	doc     value.Value
}

func (w *piping) readSlice(v *fabric.View, origin clock.Origin) (storedSlice, error) {
	one := slicing.All(0, []clock.Origin{origin})[0]
	term, doc, err := termOf(v, fabric.SliceKey(w.global.id, one.Name))
	if err != nil {
		return storedSlice{}, err
	}
	state, err := fabric.StateIn(doc)
	return storedSlice{Slice: one, claimed: term != "", final: fabric.SliceIsFinal(doc), state: state, doc: doc}, err
}

// hasBacklog tells whether a slice has messages after its stored positions, in any stream.
func (w *piping) hasBacklog(v *fabric.View, s *storedSlice) (bool, error) {
	var info PipelineInfo
	if err := info.add(v, &w.deployed, w.plan, s.Slice, w.main, s.doc); err != nil {
		return false, err
	}
	reached, found, err := fabric.ReachedIn(s.doc, "reached")
	if err != nil {
		return false, err
	}
	if !found {
		reached = w.global.start
	}
	in, err := streamIn(v, w.main)
	if err != nil {
		return false, err
	}
	left, err := leftIn(v, in, s.Slice, reached)
	return info.Backlog+left > 0, err
}

// openSlice loads the state of a slice. It returns nil while the slice waits for the state of the previous incarnation.
func (w *piping) openSlice(one slicing.Slice, x *slice) (*pipedSlice, error) {
	part := &pipedSlice{slice: x, pipe: w}
	if len(x.state) > 0 || one.Origin == 0 {
		return part, part.resume(one, x.state)
	}
	state, ready, err := w.inheritedState(incarnationsOf(w.call.Fabric, one.Origin))
	if err != nil || !ready {
		return nil, err
	}
	if err := part.resume(one, state); err != nil {
		return nil, err
	}
	if len(state) > 0 {
		part.run.Inherit(one.Origin)
		part.state, part.adopted = part.run.State(), true
	}
	return part, nil
}

// inheritedState returns what a slice without a state starts from. ready is false until that is known.
func (w *piping) inheritedState(of incarnations) (state []byte, ready bool, err error) {
	if of.previous.Origin == 0 {
		return nil, true, nil
	}
	v := w.call.Fabric.View()
	defer shut(v)
	previous, err := w.readSlice(v, of.previous.Origin)
	if err != nil {
		return nil, false, err
	}
	if previous.final {
		_, state, err = readTails(previous.state)
		return state, true, err
	}
	if !w.stateful() || fabric.HasMemberBelow(w.call.Fabric, fabric.HandoverLevel) { // an older version never marks a slice
		return nil, true, nil
	}
	if unused, err := w.unused(v, of.earlier); err != nil || unused {
		return nil, unused, err
	}
	if !previous.claimed {
		w.ask(previous.Slice, nil) // only its home can mark it
	}
	return nil, false, nil
}

// stateful tells whether the program keeps anything from one event to the next.
func (w *piping) stateful() bool { return len(w.plan.Lost(nil)) > 0 }

// unused tells whether incarnations have ended without a message for the pipeline.
func (w *piping) unused(v *fabric.View, ended []member.Member) (bool, error) {
	for _, m := range ended {
		s, err := w.readSlice(v, m.Origin)
		if err != nil || m.State != member.Closed || s.claimed {
			return false, err
		}
		if backlog, err := w.hasBacklog(v, &s); err != nil || backlog {
			return false, err
		}
	}
	return true, nil
}

// handOver marks the slice of a replaced incarnation as final once it has handled all its messages. It tells whether the slice is final.
func (x *pipedSlice) handOver(ctx context.Context, origin clock.Origin) (final bool, err error) {
	w := x.pipe
	of := incarnationsOf(w.call.Fabric, origin) // before the view, which then has the whole log of a closed origin
	if x.slice.handedOver || of.next.Origin == 0 {
		return x.slice.handedOver, nil
	}
	v := w.call.Fabric.View()
	defer shut(v)
	own, err := w.readSlice(v, origin)
	if err != nil {
		return false, err
	}
	next, err := w.readSlice(v, of.next.Origin)
	if err != nil {
		return false, err
	}
	if own.final {
		if !next.claimed {
			w.ask(next.Slice, nil) // open windows must close even if no message follows
		}
		x.slice.handedOver = next.claimed
		return true, nil
	}
	x.slice.timeLimit = 0
	if len(next.state) > 0 && w.stateful() || fabric.HasMemberBelow(w.call.Fabric, fabric.HandoverLevel) {
		return false, nil // an older version starts the next slice without this state, so this slice closes its own windows
	}
	x.slice.timeLimit = of.next.Incarnation.Millis()
	if of.own.State != member.Closed || x.adopted || !fabric.AllKnow(w.call.Fabric, fabric.HandoverLevel) {
		return false, nil
	}
	if backlog, err := w.hasBacklog(v, &own); err != nil || backlog {
		return false, err
	}
	return true, x.markFinal(ctx)
}

func (x *pipedSlice) markFinal(ctx context.Context) error {
	positions, stored, err := x.slice.after(&x.slice.position)
	if err != nil {
		return err
	}
	positions[0].Slice.Final = true
	_, err = x.pipe.call.Fabric.Commit(ctx, fabric.Transaction{Positions: positions})
	switch {
	case fabric.CodeOf(err) == fabric.SliceMoved:
		return errors.Join(streaming.ErrMoved, err)
	case err != nil:
		return ended(err)
	}
	stored()
	return nil
}

// stepOrHandOver does a step of a slice that is not final.
func (x *pipedSlice) stepOrHandOver(ctx context.Context, origin clock.Origin) (more bool, wait time.Duration, err error) {
	final, err := x.handOver(ctx, origin)
	switch {
	case err != nil:
		return false, 0, err
	case x.slice.handedOver:
		return false, pipelineIdle, nil
	case final:
		return false, handoverPoll, nil
	}
	if more, wait, err = x.step(ctx, origin); x.slice.timeLimit != 0 {
		wait = handoverPoll // its windows wait for the next incarnation, and no message announces the handover
	}
	return more, wait, err
}

// handoverPoll is how often a slice checks whether a handover can go on.
const handoverPoll = 100 * time.Millisecond

// knownUpto returns the time in Unix milliseconds up to which the slice has all messages.
func (x *pipedSlice) knownUpto(origin clock.Origin) int64 {
	upto := fabric.PublishedUpto(x.pipe.call.Fabric, origin).Millis()
	if x.slice != nil && x.slice.timeLimit != 0 {
		return min(upto, x.slice.timeLimit)
	}
	return upto
}
