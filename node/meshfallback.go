package node

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// fallbackNet dials the other machines of a location when its published address does not answer. A location can be a Raft group of
// machines, and publishes its leader's address in the directory, a replicated list of all locations. If two locations lose their leaders
// at once, each knows only a dead address of the other. Without the fallback they could never exchange the new ones.
type fallbackNet struct {
	env.Net
	clock      env.Clock
	alternates sync.Map // maps an address to the other addresses ([]string) of its location
}

// fallbackDelay is how long an address may be silent before the next one is tried in parallel.
const fallbackDelay = 500 * time.Millisecond

// updateAlternates caches the machine addresses from p, a location's entry in the directory of all locations.
func (f *fallbackNet) updateAlternates(p place) {
	if p.Machines == "" {
		f.alternates.Delete(p.Address)
		return
	}
	f.alternates.Store(p.Address, slices.DeleteFunc(strings.Fields(p.Machines), func(address string) bool { return address == p.Address }))
}

// Dial implements env.Net.
func (f *fallbackNet) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	others, _ := f.alternates.Load(address)
	rest, _ := others.([]string)
	return f.dialFirst(ctx, network, address, rest)
}

// dialFirst dials address and, after fallbackDelay or a failure, the rest in the same way. It returns the first connection to succeed.
func (f *fallbackNet) dialFirst(ctx context.Context, network, address string, rest []string) (net.Conn, error) {
	if len(rest) == 0 {
		return f.Net.Dial(ctx, network, address)
	}
	ctx, cancelDials := context.WithCancel(ctx)
	defer cancelDials()
	headStart, endHeadStart := context.WithCancel(ctx)
	var fallback net.Conn
	var fallbackErr error
	var dialling sync.WaitGroup
	dialling.Go(func() {
		_ = env.Sleep(headStart, f.clock, fallbackDelay)
		if fallback, fallbackErr = f.dialFirst(ctx, network, rest[0], rest[1:]); fallbackErr == nil {
			cancelDials()
		}
	})
	conn, err := f.Net.Dial(ctx, network, address)
	if err == nil {
		cancelDials()
	}
	endHeadStart()
	dialling.Wait()
	switch {
	case err != nil && fallbackErr != nil:
		return nil, errors.Join(err, fallbackErr)
	case err != nil:
		return fallback, nil
	case fallbackErr == nil:
		_ = fallback.Close()
	}
	return conn, nil
}

// meshAddresses lists, separated by spaces, the addresses at which other locations can reach this location's machines. It includes
// earlier, the list that the directory has, until every machine has reported its addresses. o is this machine's state as Raft leader.
func (o *ownership) meshAddresses(earlier string) string {
	if o == nil {
		return ""
	}
	var all []string
	for _, m := range o.Machine.Members().List() {
		if all = append(all, m.Mesh...); len(m.Mesh) == 0 {
			all = append(all, strings.Fields(earlier)...)
		}
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), " ")
}

// announceMachines calls changed whenever the machines' addresses change, so that the directory entry is updated.
func (o *ownership) announceMachines(ctx context.Context, clock env.Clock, changed func()) {
	for announced := ""; env.Sleep(ctx, clock, 250*time.Millisecond) == nil; {
		if now := o.meshAddresses(""); now != announced {
			announced = now
			changed()
		}
	}
}
