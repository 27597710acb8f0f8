package replication

import (
	"slices"

	"github.com/selvedge-db/selvedge/mesh"
)

// A deputy's heartbeat says that its location knew of no eviction when the echoed heartbeat came (confirm.go). In a location of several
// machines, the machine that sends it may have been suspended and replaced meanwhile. Its lease does not show that, because its clock has
// stood still too. So after a request to confirm, heartbeats to that peer wait until the other machines have verified this one.

// echoGuard holds those heartbeats. Verifications run one at a time, and are numbered from 1.
type echoGuard struct {
	begun, passed uint64
	running       bool
	needed        map[string]uint64 // by peer, the first verification that begins after its last request
	held          []heldBeat        // oldest first
}

type heldBeat struct {
	peer   string
	frame  mesh.Frame
	needed uint64
}

// asksToConfirm reports whether the sender of a message may take its echo for a confirmation.
func asksToConfirm(msg Message) bool {
	switch msg := msg.(type) {
	case Heartbeat:
		return msg.Confirm
	case Beat:
		return msg.Confirm
	}
	return false
}

func carriesEcho(msg Message) bool {
	switch msg.(type) {
	case Heartbeat, Beat:
		return true
	}
	return false
}

// guardEchoes notes a request to confirm. The verification begins at once, and so overlaps with the commit of the peer's entries.
func (r *Runner) guardEchoes(in input) {
	g := &r.echoes
	switch {
	case in.up || in.down: // a restarted peer would take the echo of its former clock for one of its own
		g.held = slices.DeleteFunc(g.held, func(h heldBeat) bool { return h.peer == in.peer })
	case asksToConfirm(in.message):
		g.needed[in.peer] = g.begun + 1
		r.verify()
	}
}

// holdEcho reports whether it has kept a message back.
func (r *Runner) holdEcho(e Send, frame mesh.Frame) bool {
	g := &r.echoes
	if g.needed[e.Peer] <= g.passed || !carriesEcho(e.Message) {
		return false
	}
	g.held = append(g.held, heldBeat{e.Peer, frame, g.needed[e.Peer]})
	r.verify()
	return true
}

// verify begins a verification, unless one is running.
func (r *Runner) verify() {
	g := &r.echoes
	if g.running {
		return
	}
	g.running = true
	g.begun++
	r.done.Go(func() {
		err := r.cfg.Verify(r.ctx)
		r.put(input{want: true, call: func() { r.verified(err) }})
	})
}

// verified sends the heartbeats that have waited for the verification. After a failure they are lost, and the next one tries again.
func (r *Runner) verified(err error) {
	g := &r.echoes
	if g.running = false; err != nil {
		r.cfg.Log.Debug("heartbeats of a deputy not sent", "fabric", r.cfg.Machine.Fabric, "error", err)
		g.held = nil
		return
	}
	g.passed = g.begun
	g.held = slices.DeleteFunc(g.held, func(h heldBeat) bool {
		if h.needed <= g.passed {
			r.send(h.peer, h.frame)
		}
		return h.needed <= g.passed
	})
	if len(g.held) > 0 {
		r.verify()
	}
}
