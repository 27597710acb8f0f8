package devtest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/node"
)

// maxLocations keeps the planet a full mesh, in which a cut has the effect that a test expects.
const maxLocations = 8

// closeTimeout bounds the wait for requests that a test has left running.
const closeTimeout = 200 * time.Millisecond

// planet is the locations of one test.
type planet struct {
	machine  env.Clock
	clock    *jumpClock
	outgoing *outgoing
	dev      *node.Dev
	serving  atomic.Bool // dev is set
	ctx      context.Context
	end      context.CancelFunc

	// One control runs at a time, and has the members below.
	control sync.Mutex
	// waitingSince has the monotonic time at which each piece of unfinished work was first seen.
	waitingSince map[string]time.Duration
	stored       map[*fabric.Core]*storedWork
	nextDue      int64      // of the last survey
	idle         *idleWatch // also for the start, before any control can run
}

func newPlanet(o *outgoing) *planet {
	machine := env.RealClock()
	return &planet{machine: machine, clock: newJumpClock(machine), outgoing: o, idle: newIdleWatch(machine, o), stored: map[*fabric.Core]*storedWork{}}
}

func (p *planet) start(ctx context.Context, locations string, fixture *node.Fixture, cfg *Config) error {
	places, err := node.ParsePlaces(locations)
	if err != nil {
		return err
	}
	if len(places) > maxLocations {
		return fmt.Errorf("%d locations: a test can have at most %d", len(places), maxLocations)
	}
	hardware, memory := env.Real(), disk.Memory()
	hardware.Clock, hardware.Net = p.clock, loopback{hardware.Net}
	fixture.Hardware = func(node.Config) (env.Env, disk.FS) { return hardware, memory }
	p.ctx, p.end = context.WithCancel(ctx)
	test := &node.DevTest{Controls: p.serveControls, Outgoing: func(location string, direct http.RoundTripper) http.RoundTripper {
		return &interceptor{planet: p, location: location, direct: direct}
	}}
	p.dev, err = node.StartDev(ctx, node.DevConfig{Places: places, Limits: node.DefaultConfig().Limits, Logger: cfg.Logger, TestUsers: cfg.TestUsers,
		Fixture: fixture, Test: test})
	if err != nil {
		p.end()
		return err
	}
	p.serving.Store(true)
	return nil
}

func (p *planet) close(ctx context.Context) error {
	p.end()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	if err := p.dev.Close(ctx); ctx.Err() == nil {
		return err
	}
	return nil // the requests that were cut off belong to a test that is over
}

// setLinks cuts or heals both directions of the links between a location and another one, or all others if that is empty.
func (p *planet) setLinks(ctx context.Context, from, to, state string) error {
	nodes := p.dev.Nodes()
	switch {
	case p.dev.Node(from) == nil || to != "" && p.dev.Node(to) == nil:
		return errors.New("the test has no such location: name it in the option locations of start")
	case len(nodes) == 1 || from == to:
		return fmt.Errorf("%s has no such link: a link needs two locations", from)
	}
	for _, other := range p.dev.Locations() {
		if other.Name == from || to != "" && other.Name != to {
			continue
		}
		for _, ends := range [][2]string{{from, other.Name}, {other.Name, from}} {
			if err := nodes[0].SetLink(ctx, ends[0], ends[1], api.LinkChange{State: &state}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *planet) hasCut() bool {
	locations := p.dev.Locations()
	for i := range locations {
		for j := range i {
			if p.dev.IsCut(locations[i].Name, locations[j].Name) {
				return true
			}
		}
	}
	return false
}

// cut settles first, so that it is certain which writes the other side has.
func (p *planet) cut(ctx context.Context, from, to string) error {
	if err := p.settle(ctx); err != nil {
		return err
	}
	return p.setLinks(ctx, from, to, "cut")
}

// heal restores links as cut names them, or all links if from is empty.
func (p *planet) heal(ctx context.Context, from, to string) (err error) {
	if from == "" && to != "" {
		return errors.New("the first location of the link is missing: name both, one, or none")
	}
	if err := p.settle(ctx); err != nil {
		return err
	}
	if from == "" {
		err = p.dev.Nodes()[0].HealAll(ctx)
	} else {
		err = p.setLinks(ctx, from, to, "up")
	}
	if err != nil {
		return err
	}
	p.waitingSince = nil
	return p.await(ctx, patienceAfterHeal, quietPeriod)
}
