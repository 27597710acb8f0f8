package dispatchtest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// connectToEach returns a connection to each of the machines.
func (d *dataset) connectToEach(t *testing.T, machines ...string) (connections []connection) {
	for _, machine := range machines {
		connections = append(connections, d.connect(t, admin, addressOf(d.planet, home, machine)))
	}
	return connections
}

// isolate silently drops the traffic between machines and all others, but not that of clients. heal returns when every machine serves again.
func isolate(p *testplanet.Planet, machines ...string) (heal func()) {
	var drops []func()
	for _, machine := range machines {
		drops = append(drops, p.Network.Drop(home+"/"+machine, ""))
	}
	return sync.OnceFunc(func() {
		for _, end := range drops {
			end()
		}
		for _, m := range p.Find(home) {
			awaitService(p, m.Config.Machine.Name)
		}
	})
}

// awaitService waits until a machine reaches an owner.
func awaitService(p *testplanet.Planet, machine string) {
	p.Eventually(func() error {
		_, err := call(Login{Address: addressOf(p, home, machine), Fabric: api.SystemFabric, APIKey: operatorKey}, "GET /database")
		return err
	})
}

// insertsDuringMoves writes to a region through every machine, while the region and its parent move. The writes must wait, not fail.
func insertsDuringMoves(t *testing.T, d *dataset) error {
	owner, followers := ownerAndFollowers(d.planet, home)
	machines := append(followers, owner)
	connections := d.connectToEach(t, append(machines, machines...)...)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var written atomic.Int64
	outcome := make(chan error, 1)
	go func() {
		outcome <- concurrently(connections, func(c connection) (err error) {
			for err == nil && ctx.Err() == nil {
				last := written.Add(2)
				one, other := fmt.Sprintf(`"eu:%d"`, last-1), fmt.Sprintf(`"eu:%d"`, last)
				err = c.checkAll(do(Insert, docs, `{"_key":`+one+`}`, one), do(Insert, docs, `[{"_key":`+other+`}]`, `[`+other+`]`))
			}
			return err
		})
	}()
	for _, regionAt := range machines[1:] {
		d.move(t, home, "shop.eu", regionAt)
		for _, parentAt := range machines {
			d.move(t, home, shop, parentAt)
		}
	}
	stop()
	if err := <-outcome; err != nil {
		return err
	}
	return connections[0].checkAll(do(Count, docs, "", fmt.Sprint(written.Load())))
}

// lostReplyOfMachine checks that a follower sends a read again, and reports a write as in doubt.
func lostReplyOfMachine(t *testing.T, d *dataset) error {
	_, followers := ownerAndFollowers(d.planet, home)
	return d.loseReplies(d.connectToEach(t, followers[0])[0])
}

func (d *dataset) loseReplies(c connection) error {
	loss := dispatch.ErrInDoubt
	if d.mutated {
		loss = dispatch.ErrDeclined
	}
	keyed := do(Insert, docs, `{"_key":"$a2"}`, `"$a2"`).keyed("once")
	for _, s := range []step{
		do(Insert, docs, `{"_key":"$a1"}`, "shutting-down in doubt"),
		keyed.wanting("shutting-down in doubt"),
		do(Get, "missing", `"$a1"`, "collection-not-found"), // a follower leaves this answer to the owner
	} {
		d.seams.nextReply.Store(&loss)
		err := c.checkAll(s)
		if d.seams.nextReply.Swap(nil) != nil {
			return errors.Join(fmt.Errorf("%s has not travelled as a command", s), err)
		}
		if err != nil {
			return err
		}
	}
	return c.checkAll(keyed, do(Count, docs, "", "2"))
}

// takeover deposes the owner between the end of two commands and their replies. The read must run again at the new owner, the write
// is in doubt, an open transaction is lost as a whole, and all sessions go on.
func takeover(t *testing.T, d *dataset) error {
	owner, followers := ownerAndFollowers(d.planet, home)
	connections := d.connectToEach(t, owner, owner, followers[0], followers[1])
	survivor, inTransaction := connections[2], connections[3]
	must(t, inTransaction.checkAll(do(Begin, "", `["$docs"]`, ""), do(Insert, docs, `{"_key":"$b1"}`, `"$b1"`)))
	must(t, survivor.checkAll(do(Insert, docs, `{"_key":"$a1","n":1}`, `"$a1"`)))
	read, write := do(Get, docs, `"$a1"`, `{"_key":"$a1","n":2}`), do(Insert, docs, `{"_key":"$a2"}`, `"$a2"`).keyed("once")

	paused, release := context.WithCancel(t.Context())
	defer release()
	outcomes := make(chan error, 2)
	for i, s := range []step{read, write.wanting("shutting-down in doubt")} {
		reached := d.pauseAtFence(paused)
		go func() { outcomes <- connections[i].checkAll(s) }()
		select {
		case <-reached:
		case err := <-outcomes:
			return errors.Join(fmt.Errorf("%s was answered without a check of the fence", s), err)
		}
	}
	heal := isolate(d.planet, owner)
	defer heal()
	d.planet.Eventually(func() error {
		return survivor.checkAll(do(Update, docs, `{"_key":"$a1","n":2}`, `"$a1"`).within(shortDeadline))
	})
	heal()
	release()
	if err := errors.Join(<-outcomes, <-outcomes); err != nil {
		return err
	}
	if err := inTransaction.checkAll(do(Insert, docs, `{"_key":"$b2"}`, "transaction-not-found"), do(Commit, "", "", "transaction-not-found")); err != nil {
		return err
	}
	return concurrently(connections, func(c connection) error { return c.checkAll(read, write, do(Count, docs, "", "2")) })
}

// pauseAtFence holds the next request that has run, until the context ends.
func (d *dataset) pauseAtFence(ctx context.Context) (reached <-chan struct{}) {
	arrived := make(chan struct{})
	check := func(f dispatch.Fence) error {
		close(arrived)
		<-ctx.Done()
		if d.mutated {
			return nil
		}
		return f.Err()
	}
	d.seams.nextFence.Store(&check)
	return arrived
}

// noMajority checks that the client's deadline ends the wait for an owner, both before and after the machines notice their isolation.
func noMajority(t *testing.T, d *dataset) error {
	const hangUpAfter = 7 * time.Second // far beyond the deadline, and less than a machine waits for an owner without one
	owner, followers := ownerAndFollowers(d.planet, home)
	connections := d.connectToEach(t, append(followers, owner)...)
	defer isolate(d.planet, followers...)()
	return concurrently(connections, func(c connection) error {
		for _, s := range append([]step{do(Insert, docs, `{}`, ""), do(Get, docs, `"$a1"`, "")}, spanningReads()...) {
			ctx, cancel := context.WithTimeout(t.Context(), hangUpAfter)
			result, err := c.sendUntil(ctx, s.within(shortDeadline))
			cancel()
			if e, refused := errors.AsType[*errcode.Error](err); !refused || !e.Undecided() {
				return fmt.Errorf("%s: got %s and %v, want a refusal at the deadline", s, result, err)
			}
		}
		return nil
	})
}

// moveAtNewMember moves a region between the machines of a location that has just sent it a keyed write as an outsider.
func moveAtNewMember(t *testing.T, d *dataset) error {
	const joining = "lon"
	insert := do(Insert, docs, `{"_key":"$a1"}`, `"$a1"`).keyed("once")
	must(t, d.connectTo(t, joining).checkAll(insert))
	must(t, d.setMembers(home, joining))
	must(t, d.planet.CatchUp(d.name+"/shop.eu", home, joining))
	_, followers := ownerAndFollowers(d.planet, joining)
	if err := testplanet.Poll(patience, func() error { return d.tryMove(joining, "shop.eu", followers[0]) }); err != nil {
		return err
	}
	err := d.connectTo(t, joining).checkAll(insert)
	must(t, d.setMembers(home))
	return err
}
