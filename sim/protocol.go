package sim

import (
	"encoding/json"
	"errors"
	"math"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// The simulator tests the production code by which locations join a fabric, leave it, or are removed by force (evicted). Package
// cluster writes each of these protocols as a state machine without I/O. A joining location, for example, returns the effect "send this
// RPC", is given the reply or a timeout, and returns its next effect, until that is cluster.Done.
//
// This file performs those effects for a simulated location (site) in the simulated world (site.w), where RPCs are delayed and can be
// lost. The world's virtual time is in microseconds, and the protocols use milliseconds.

var (
	errTimeout = errors.New("no answer in time")
	errDown    = errors.New("the location is down")
	errBusy    = errors.New("the location cannot commit a change of the members now")
)

// stepFunc advances a protocol's state machine: it takes the outcome of the last effect and returns the next effect.
type stepFunc func(now int64, last cluster.Outcome) cluster.Effect

// run performs the effects of a protocol. After a crash it stops without calling done.
func (s *site) run(next stepFunc, done func(body []byte, err error)) {
	s.runProtocolUntil(math.MaxInt64, next, done)
}

// runProtocolUntil is run with a deadline, in microseconds of virtual time, for sleeps and calls.
func (s *site) runProtocolUntil(deadline int64, next stepFunc, done func(body []byte, err error)) {
	startedIn, expectUp := s.life, s.up
	var step func(last cluster.Outcome)
	step = func(last cluster.Outcome) {
		if s.life != startedIn || s.up != expectUp { // the location has stopped or restarted
			return
		}
		switch e := next(s.mono(), last).(type) {
		case cluster.Done:
			done(e.Body, e.Err)
		case cluster.Call:
			e.Timeout = min(e.Timeout, max(deadline-s.w.now, 0)/1000)
			s.w.net.call(s, e, step)
		case cluster.Sleep:
			if s.w.now+e.Millis*1000 > deadline {
				step(cluster.Outcome{Err: errTimeout})
				return
			}
			s.w.after(e.Millis*1000, func() { step(cluster.Outcome{}) })
		case cluster.Append:
			s.commitMember(e.Change, step)
		case cluster.Swap:
			s.swap(e, step)
		case cluster.Confirm:
			s.confirmJoin(step)
		case cluster.Flush:
			s.seal() // write the pending batch to the store
			s.whenDurable(func() { step(cluster.Outcome{}) })
			s.settle() // carry out the pending effects of replication
		case cluster.SaveAdmission: // record which replica ID a join request was given
			s.admitted[e.Name] = e.Admission
			step(cluster.Outcome{})
		case cluster.Await:
			s.awaitEntry(e.Stamp, step)
		case cluster.Gate:
			s.applyGate(e) // refuse client requests while leaving, or accept them again
			step(cluster.Outcome{})
		case cluster.Salvage:
			// Production saves the commits that other replicas may lack to a file. The simulator only notes where they begin.
			s.salvage()
			step(cluster.Outcome{})
		case cluster.Retire:
			step(cluster.Outcome{}) // the simulated location needs no record of its former replica ID
		case cluster.Drop, cluster.Empty:
			s.emptied()      // discard the location's data
			expectUp = false // the protocol itself has stopped the location, so it continues
			step(cluster.Outcome{})
		}
	}
	step(cluster.Outcome{})
}

// canCommitMembers reports whether the location may commit a membership change, which it may do even while it leaves. It must
// be a running member with a complete copy and a trusted clock. Its disk must not have been rolled back (state.notice), and its
// peers must not have rejected it.
func (s *site) canCommitMembers() bool {
	return s.up && !s.state.needsSnapshot && s.state.rejected == 0 && !s.state.notice && s.self != 0 && s.core.Self() != 0 && !s.timing.bad
}

// commitMember commits a membership change, and runs the callback once the change is durable or refused.
func (s *site) commitMember(change member.Change, then func(cluster.Outcome)) {
	if s.needsBallot(change) {
		s.decide(&cluster.Decide{Change: change}, then)
		return
	}
	// A mutant is a bug that is injected to prove that the checks find it. This one needs the disk as it was before the join.
	if s.w.mutant == "early-newcomer" && change.Kind == member.Join {
		s.w.member.before = s.disk.Clone()
	}
	stamp, err := s.appendMember(change)
	if err != nil {
		if s.up {
			// Timestamps must stay below a persisted bound, which may be what refused the commit. Raise it for the next attempt.
			s.renewCeiling()
		}
		then(cluster.Outcome{Err: errBusy})
		return
	}
	s.whenDurable(func() {
		s.w.ledger.Acknowledged(s.book(), stamp) // tell the checker that this commit must survive
		then(cluster.Outcome{})
	})
	s.settle()
}

// awaitEntry runs the callback once a log entry of another location is applied here. It polls every 50 ms.
func (s *site) awaitEntry(entry clock.Stamp, then func(cluster.Outcome)) {
	if (store{s}).Progress().Vector.At(entry.Origin) >= entry.Time {
		then(cluster.Outcome{})
		return
	}
	s.later(50_000, func() { s.awaitEntry(entry, then) })
}

// call simulates an RPC to another location. then is called exactly once, with a timeout if a message is lost.
func (n *network) call(from *site, c cluster.Call, then func(cluster.Outcome)) {
	finished, until := false, n.w.now+c.Timeout*1000
	end := func(o cluster.Outcome) {
		if !finished {
			finished = true
			then(o)
		}
	}
	n.w.after(c.Timeout*1000, func() { end(cluster.Outcome{Err: errTimeout}) })
	to := n.w.siteNamed(c.Address)
	n.transmit(from, to, func() {
		if !to.up {
			end(cluster.Outcome{Err: errDown})
			return
		}
		to.serveCall(c, until, func(body []byte, err error) {
			n.transmit(to, from, func() { end(cluster.Outcome{Body: body, Err: err}) })
		})
	})
}

// transmit delivers a call or its reply to the other side. Calls are rare, so they are lost at a higher rate than other
// messages.
func (n *network) transmit(from, to *site, arrive func()) {
	l := n.link(from.index, to.index)
	if l.cut || n.rng.chance(10*n.loss) {
		n.w.count.LostCalls++
		return
	}
	n.w.after(l.delay+l.slow, arrive)
}

// serveCall handles an RPC from another location.
func (s *site) serveCall(c cluster.Call, deadline int64, reply func(body []byte, err error)) {
	view := fabricView{s}
	switch c.Method {
	case cluster.MethodJoin:
		if s.w.mutant == "no-second-answer" && len(s.core.Members().Leaving()) > 0 {
			reply(nil, errBusy)
			return
		}
		// Several locations can create the fabric concurrently. The reply says whether one of them is still unknown here.
		creatorsMissing := s.founders(s.core.Members()) != nil
		a := &cluster.Admit{Fabric: view, Listed: true, WallMs: s.wall(), Reply: cluster.JoinReply{Founding: creatorsMissing}}
		s.runHandler(c.Body, &a.Request, deadline, a.Next, reply)
	case cluster.MethodEvict:
		e := &cluster.Evict{Fabric: view}
		s.runHandler(c.Body, &e.Request, deadline, e.Next, reply)
	case cluster.MethodAnchor: // hand the role of membership coordinator to another location
		p := &cluster.PassAnchor{Fabric: view}
		s.runHandler(c.Body, &p.Request, deadline, p.Next, reply)
	}
}

// runHandler reads a request and runs the protocol that answers it.
func (s *site) runHandler(body []byte, request any, deadline int64, next stepFunc, reply func(body []byte, err error)) {
	if err := json.Unmarshal(body, request); err != nil {
		reply(nil, err)
		return
	}
	s.runProtocolUntil(deadline, next, reply)
}

// fabricView is a location's fabric as the protocols see it.
type fabricView struct{ *site }

// ID is the fabric's id.
func (f fabricView) ID() string { return fabricName }

// Title returns the fabric's display name.
func (f fabricView) Title() string { return fabricName }

// Members returns the location's own replica ID and the member table.
func (f fabricView) Members() (clock.Origin, member.Table) { return f.core.Self(), f.core.Members() }

// Address returns the name of a member, which is its address in the simulation.
func (f fabricView) Address(m member.Member) string { return m.Name }

// StoredAdmission returns the last join request of the named location, with the replica ID that it was given here.
func (f fabricView) StoredAdmission(name string) (cluster.Admission, error) {
	return f.admitted[name], nil
}

// Up reports whether there is a connection to a location.
func (f fabricView) Up(name string) bool {
	other := f.w.siteNamed(name)
	return other != nil && f.w.net.link(other.index, f.index).up
}

// LaggingMember names a member that has yet to acknowledge some commit of this location, or returns "".
func (f fabricView) LaggingMember() string {
	if f.w.mutant == "hasty-leave" { // the injected bug: leave without waiting for replication
		return ""
	}
	p := store(f).Progress()
	return f.machine.Status().Lacking(p.Members, p.OwnEnd)
}

// End is the time of the last entry that was committed here.
func (f fabricView) End() clock.Time { return store(f).Progress().OwnEnd }

// WritesRefused returns the reason why the location must not commit, or nil.
func (f fabricView) WritesRefused() error {
	if !f.serves() || f.timing.bad {
		return errBusy
	}
	return nil
}
