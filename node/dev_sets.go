package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// maxDevSets gives each replica set a letter.
const maxDevSets = 26

// resolveSets sets the default number of replica sets, and refuses fewer than the data folder has.
func (c *DevConfig) resolveSets() error {
	stored := 1
	for _, p := range c.Places {
		for set := 1; set < maxDevSets && c.Data != ""; set++ {
			if found, _ := disk.Exists(disk.Real(), devMachineFolder(c.Data, p.ID, set, 0)); found { // the start reports an unreadable folder
				stored = max(stored, set+1)
			}
		}
	}
	switch c.Sets = cmp.Or(c.Sets, stored); {
	case c.Sets < 1 || c.Sets > maxDevSets:
		return fmt.Errorf("%w: sets %d: want 1 to %d", ErrConfiguration, c.Sets, maxDevSets)
	case c.Sets < stored:
		return fmt.Errorf("%w: sets %d: the locations in data folder %s have %d: start at least as many, or use another folder", ErrConfiguration, c.Sets, c.Data, stored)
	}
	return nil
}

// devSets holds the replica sets of one location, which stop together.
type devSets []*devGroup

// startFirstSet starts the first set of location i. It leaves the others to startFurtherSets, because a new one needs all locations.
func (d *Dev) startFirstSet(ctx context.Context, i int, cfg Config, s shared) error {
	sets, failed := make(devSets, d.cfg.Sets), make(chan error, d.cfg.perLocation())
	d.mu.Lock()
	for set := range sets {
		if sets[set] = newDevGroup(set, d.cfg.Machines, failed); set > 0 {
			d.mu.furtherSets = append(d.mu.furtherSets, func(ctx context.Context) error { return d.startMachines(ctx, i, sets[set], cfg, s) })
		}
	}
	d.mu.groups = append(d.mu.groups, sets)
	d.mu.Unlock()
	err := d.startMachines(ctx, i, sets[0], cfg, s)
	d.watches.Go(func() { d.watch(sets[0].ctx, cfg.Location.Name, sets) })
	return err
}

// startFurtherSets returns when all sets of each location have found each other, so that new shards spread over all of them.
func (d *Dev) startFurtherSets(ctx context.Context) error {
	failed := make([]error, len(d.mu.furtherSets))
	var starts sync.WaitGroup
	for i, start := range d.mu.furtherSets {
		starts.Go(func() { failed[i] = start(ctx) })
	}
	starts.Wait()
	err, clock := errors.Join(failed...), d.shared.env.Clock
	for deadline := clock.Monotonic() + contactTimeout; err == nil && !d.setsAreInContact() && clock.Monotonic() < deadline; {
		err = env.Sleep(ctx, clock, contactPollInterval)
	}
	return err
}

func (d *Dev) setsAreInContact() bool {
	for _, p := range d.cfg.Places {
		for from := range d.cfg.Sets {
			n := d.Node(registry.EndpointOf(p.ID, devSetName(from)))
			for to := range d.cfg.Sets {
				if to != from && n != nil && !(n.started.Load() && n.sets.HasOthers() && n.shared.owned.Machine.Sets().IsUp(devSetName(to))) {
					return false
				}
			}
		}
	}
	return true
}

// Failed gives the first failure of any machine.
func (s devSets) Failed() <-chan error { return s[0].failed }

// Close stops the first set last, because it takes the audit entries of the others.
func (s devSets) Close(ctx context.Context) error {
	failed := make([]error, len(s))
	var closing sync.WaitGroup
	for set := 1; set < len(s); set++ {
		closing.Go(func() { failed[set] = s[set].Close(ctx) })
	}
	closing.Wait()
	failed[0] = s[0].Close(ctx)
	return errors.Join(failed...)
}
