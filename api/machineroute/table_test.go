package machineroute

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

var shop = Fabric{"demo", "shop"}

// leaseSet is a fake Leases: the set of fabrics that have open transactions, cursors or pulled messages.
type leaseSet map[Fabric]bool

func (l leaseSet) Any(f Fabric) bool { return l[f] }
func (l leaseSet) Drop(f Fabric)     { delete(l, f) }

func expect(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got the error %v, want %v", err, want)
	}
}

func drain(table *Table, force bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return table.Drain(ctx, shop, force)
}

// In a location with several machines, one machine runs each fabric, and others may have a read replica. Owner stands for the
// leading machine. In each case a request arrives at the machine self while the fabric is on the machine runs, and want must
// answer it.
func TestEnterFindsTheMachine(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		self, runs string
		need       Need
		readable   bool
		want       string
	}{
		{Owner, Owner, NeedWritable, false, Owner},
		{Owner, "b", NeedWritable, true, "b"},
		{Owner, "b", NeedOwnerCopy, false, Owner},
		{Owner, "b", NeedReadable, true, Owner},
		{"b", "b", NeedReadable, false, "b"},
		{"b", "b", NeedOwnerCopy, true, Owner},
		{"b", Owner, NeedWritable, true, Owner},
		{"b", "c", NeedReadable, false, "c"},
		{"b", "c", NeedReadable, true, "b"},
	} {
		table := NewTable(Config{Self: c.self, Readable: func(Fabric) bool { return c.readable }})
		table.Set(shop, c.runs)
		var v Visit
		got := &WrongMachineError{c.self}
		if err := table.Enter(&v, shop, c.need); err != nil && !errors.As(err, &got) || got.Machine != c.want {
			t.Errorf("%+v: %v", c, err)
		}
		v.Leave()
		if table.Set(shop, Owner); len(table.routes)+len(table.delegated) > 0 {
			t.Errorf("%+v: the table keeps a fabric that no request has found", c)
		}
	}
}

// attach begins a long-lived visit once the fabric has moved.
func attach(t *testing.T, table *Table) (lifetime context.Context, leave func()) {
	t.Helper()
	v := new(Visit)
	expect(t, table.AwaitMove(t.Context(), shop), nil)
	expect(t, table.Enter(v, shop, NeedWritable), nil)
	return v.MarkLongLived(), v.Leave
}

// Drain waits for short requests and ends long-lived connections. New requests then wait until Set assigns the fabric to a machine.
func TestDrainHoldsRequestsUntilSet(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table := NewTable(Config{Clock: env.RealClock()})
		var short Visit
		expect(t, table.Enter(&short, shop, NeedWritable), nil)
		time.AfterFunc(time.Second, func() { short.Finish(RequestWork) })
		lifetime, leave := attach(t, table)
		context.AfterFunc(lifetime, leave)
		expect(t, drain(table, false), nil)
		expect(t, lifetime.Err(), context.Canceled)
		if load := table.Load()[shop]; load != RequestWork {
			t.Errorf("the load is %s after one request", load)
		}
		expect(t, table.Enter(new(Visit), shop, NeedReadable), ErrMoving)
		time.AfterFunc(time.Second, func() { table.Set(shop, Owner) })
		lifetime, _ = attach(t, table)
		expect(t, lifetime.Err(), nil)
	})
}

func TestOnlyAForcedDrainEndsWork(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table, leases := NewTable(Config{Clock: env.RealClock()}), leaseSet{}
		table.SetLeases(leases)
		lifetime, _ := attach(t, table)
		aborted, abort := context.WithCancel(t.Context())
		v := Visit{Abort: abort}
		expect(t, table.Enter(&v, shop, NeedWritable), nil)
		expect(t, drain(table, false), ErrBusy)
		go func() { // the request opens a cursor during the next drain
			synctest.Wait()
			leases[shop] = true
			v.Leave()
		}()
		expect(t, drain(table, false), ErrBusy)
		expect(t, errors.Join(lifetime.Err(), aborted.Err(), table.Enter(&v, shop, NeedWritable)), nil)
		expect(t, drain(table, true), nil)
		if lifetime.Err() == nil || aborted.Err() == nil || leases[shop] {
			t.Error("work has outlived a forced drain")
		}
	})
}

func TestWaitForAMoveEndsTheEnclosingVisit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table, outer := NewTable(Config{Clock: env.RealClock()}), new(Visit)
		expect(t, table.Enter(outer, shop, NeedWritable), nil)
		drained := make(chan error, 1)
		go func() {
			drained <- drain(table, false)
			table.Set(shop, "b")
		}()
		synctest.Wait()
		expect(t, table.AwaitMove(outer.Enclosing(t.Context()), shop), nil)
		expect(t, <-drained, nil)
	})
}

func TestAwaitRegionsIgnoresLaterRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table, v, eu := NewTable(Config{Clock: env.RealClock()}), new(Visit), Fabric{"demo", "shop.eu"}
		await := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			table.AwaitRegions(ctx, shop)
			return ctx.Err()
		}
		expect(t, table.Enter(v, eu, NeedWritable), nil)
		expect(t, await(), context.DeadlineExceeded)
		done := make(chan error)
		go func() { done <- await() }()
		synctest.Wait()
		v.Finish(0)
		expect(t, table.Enter(v, eu, NeedWritable), nil)
		expect(t, <-done, nil)
	})
}
