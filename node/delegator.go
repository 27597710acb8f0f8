package node

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// delegator spreads the work of a location over its machines. They form a Raft group, so each has the data of every fabric, but only
// one runs a given fabric's writes and background work. By default that is the Raft leader, called the owner, where the delegator runs.
//
// To shed load, the owner delegates a fabric to a follower. It recalls the fabric, for example, when that follower disconnects.
// Either move pauses the fabric's requests, closes it on one machine and opens it on the other. Some work, such as dropping a fabric
// or changing its locations, needs the fabric on the owner, and pins it there until it is done.
//
// A location of one machine has a nil delegator, whose pins do nothing.
type delegator struct {
	node        *Node
	routes      *machineroute.Table // which machine gets each fabric's requests
	balancer    *balancer           // decides which fabrics to move
	recallSlots chan struct{}       // a semaphore of maxRecalls
	links       sync.WaitGroup      // the running calls of serve
	stopping    context.Context
	stop        context.CancelFunc

	mu               waitlock.Mutex
	moved            sync.Cond                      // signals the end of a move
	followers        map[string]*followerLink       // by machine name
	delegates        map[machineroute.Fabric]string // the name of the follower that runs each delegated fabric
	moving           map[machineroute.Fabric]bool
	reconcileSkipped bool                        // tryPin has failed because a fabric was moving
	pins             map[machineroute.Fabric]int // the number of pins on each fabric; the zero key pins all fabrics
}

func newDelegator(owner *Node) *delegator {
	d := &delegator{node: owner, followers: map[string]*followerLink{}, delegates: map[machineroute.Fabric]string{}, moving: map[machineroute.Fabric]bool{}, pins: map[machineroute.Fabric]int{}}
	d.recallSlots, d.moved.L, d.balancer = make(chan struct{}, maxRecalls), &d.mu, &balancer{delegator: d}
	d.stopping, d.stop = context.WithCancel(context.Background())
	d.routes = machineroute.NewTable(machineroute.Config{Clock: owner.env.Clock, Set: owner.cfg.Machine.setName(), OtherSet: owner.otherSet, Readable: func(f machineroute.Fabric) bool {
		h, _ := owner.find(f.Tenant, f.Name)
		return h != nil && h.fabric.Here() // it is open, and its data is at this location
	}})
	return d
}

// dismissTimeout is how long a stopping owner gives a follower to close its fabrics. The follower first waits for its running
// requests and for other locations.
const dismissTimeout = 5 * time.Second

// serve handles the connection of a follower. It returns when the connection has ended and the follower's fabrics have been recalled.
func (d *delegator) serve(conn *rpc.Conn) {
	defer conn.Close()
	d.mu.Lock()
	if d.stopping.Err() != nil {
		d.mu.Unlock()
		return
	}
	d.links.Add(1)
	d.mu.Unlock()
	defer d.links.Done()
	l := &followerLink{node: d.node, conn: conn, attached: make(chan struct{})}
	l.registerHandlers()
	collectAccounting(d.node, conn) // receives the follower's metrics, usage and audit entries
	// Keep the follower's query settings in sync with the owner's.
	publishQueryProperties(&d.node.web.service.Offload.Properties, conn)
	conn.Start()
	defer conn.Wait()
	// When the delegator stops, ask the follower to close its fabrics before disconnecting it.
	defer context.AfterFunc(d.stopping, func() {
		if conn.Notify(topicOwnerStopping, nil) == nil {
			_ = env.Sleep(conn.Context(), d.node.env.Clock, dismissTimeout) // the follower closes the connection when it is done
		}
		conn.Close()
	})()
	select {
	case <-l.attached: // the follower has introduced itself
		d.add(l)
		l.poll() // takes the follower's reports until the connection ends
		d.recallAll(l)
	case <-conn.Context().Done():
	}
}

// add registers a follower in place of its earlier connection, if any, and sends it the current routes.
func (d *delegator) add(l *followerLink) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if earlier := d.followers[l.name]; earlier != nil {
		earlier.conn.Close()
	}
	maps.DeleteFunc(d.followers, func(_ string, l *followerLink) bool { return l.conn.Context().Err() != nil })
	d.followers[l.name] = l
	for f, name := range d.delegates {
		l.announceRoute(routeChange{f, name})
	}
}

// availableFollowers returns the followers that accept fabrics, by name.
func (d *delegator) availableFollowers() map[string]*followerLink {
	d.mu.Lock()
	defer d.mu.Unlock()
	links := maps.Clone(d.followers)
	maps.DeleteFunc(links, func(_ string, l *followerLink) bool { return !l.acceptsFabrics() })
	return links
}

// setRoute sends the requests for a fabric to a follower, or with an empty name to the owner.
func (d *delegator) setRoute(f machineroute.Fabric, follower string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.delegates[f] = follower; follower == "" {
		delete(d.delegates, f)
	}
	for _, l := range d.followers {
		l.announceRoute(routeChange{f, follower})
	}
	d.routes.Set(f, follower)
}

// close lets the followers finish their requests and close their fabrics.
func (d *delegator) close() {
	if d == nil {
		return
	}
	d.mu.Lock()
	d.stop()
	for len(d.moving) > 0 {
		d.moved.Wait()
	}
	d.mu.Unlock()
	d.links.Wait()
}

// withMoveLock calls move when no other move of the fabric is running. h is the open fabric, and pinned says that it must not leave the owner.
func (d *delegator) withMoveLock(f machineroute.Fabric, move func(h *hosted, pinned bool) error) error {
	d.mu.Lock()
	for d.moving[f] {
		d.moved.Wait()
	}
	if d.stopping.Err() != nil {
		d.mu.Unlock()
		return errcode.Fail(errcode.ShuttingDown, "the owner of the location is changing")
	}
	d.moving[f] = true
	pinned := d.pins[f]+d.pins[machineroute.Fabric{}] > 0
	d.mu.Unlock()
	defer func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.moving, f)
		d.moved.Broadcast()
		if d.reconcileSkipped {
			d.reconcileSkipped = false
			d.node.nudge() // wakes the reconciliation loop; see tryPin
		}
	}()
	h, err := d.node.find(f.Tenant, f.Name)
	if err != nil {
		return err
	}
	return move(h, pinned)
}

// addPin must be called with d.mu held, and unpin without it.
func (d *delegator) addPin(f machineroute.Fabric) (unpin func()) {
	d.pins[f]++
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.pins[f]--; d.pins[f] == 0 {
			delete(d.pins, f)
		}
	}
}

// evenIfBusy is the force argument of recall.
const evenIfBusy = true

// pin recalls a fabric and keeps it on the owner until unpin is called.
func (d *delegator) pin(tenant, name string) (unpin func()) {
	if d == nil {
		return func() {}
	}
	f := machineroute.Fabric{Tenant: tenant, Name: name}
	d.mu.Lock()
	unpin = d.addPin(f)
	d.mu.Unlock()
	// If this fails, the fabric is missing or refuses writes, which the caller reports.
	_ = d.withMoveLock(f, func(h *hosted, _ bool) error { return d.recall(h, evenIfBusy) })
	return unpin
}

func (d *delegator) pinID(id string) (unpin func()) {
	if d != nil {
		if h := d.node.fabricByID(id); h != nil {
			return d.pin(h.reg.Tenant, h.reg.Name)
		}
	}
	return func() {}
}

// pinAll recalls all fabrics, and keeps them on the owner.
func (d *delegator) pinAll() (unpin func()) {
	if d != nil {
		defer d.recallAll(nil) // after the pin is in place, so that none is delegated again
	}
	return d.pin("", "")
}

// tryPin pins a fabric without recalling it or waiting. It serves the reconciliation loop, which joins and drops fabrics to match the
// cluster's metadata. It fails if the fabric is delegated, moving or closed. If it is moving, the end of the move wakes the loop again.
func (d *delegator) tryPin(h *hosted) (unpin func(), ok bool) {
	if d == nil || h == nil {
		return func() {}, true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.reconcileSkipped = d.reconcileSkipped || d.moving[h.reg.Route()]
	if delegated := h.remote != nil; delegated || d.moving[h.reg.Route()] || h.lasts.Err() != nil { // h.lasts ends when the fabric closes
		return func() {}, false
	}
	return d.addPin(h.reg.Route()), true
}

// recallAll takes back the fabrics of one follower, or of all if it is nil.
func (d *delegator) recallAll(from *followerLink) {
	d.mu.Lock()
	fabrics := slices.AppendSeq(slices.Collect(maps.Keys(d.delegates)), maps.Keys(d.moving))
	d.mu.Unlock()
	var recalls sync.WaitGroup
	for _, f := range fabrics {
		recalls.Go(func() { d.recallIf(f, func(h *hosted) bool { return from == nil || from.isDelegateOf(h) }) })
	}
	recalls.Wait()
}

// maxRecalls limits concurrent recalls. A fabric keeps serving while its recall waits.
const maxRecalls = 16

// recallIf waits for any running move of a fabric, and then recalls the fabric if wanted returns true.
func (d *delegator) recallIf(f machineroute.Fabric, wanted func(*hosted) bool) {
	d.recallSlots <- struct{}{}
	defer func() { <-d.recallSlots }()
	_ = d.withMoveLock(f, func(h *hosted, _ bool) error { // a forced recall fails only if the location stops
		if !wanted(h) {
			return nil
		}
		return d.recall(h, evenIfBusy)
	})
}
