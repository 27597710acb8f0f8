package testplanet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
)

const (
	firstPause = 5 * time.Millisecond
	lastPause  = 250 * time.Millisecond
)

// Poll repeats an attempt until it succeeds or the time is over, and returns its last error. Unlike Eventually, any goroutine may call it.
func Poll(limit time.Duration, attempt func() error) error {
	end := time.Now().Add(limit)
	for pause := firstPause; ; pause = min(2*pause, lastPause) {
		if err := attempt(); err == nil || time.Now().After(end) {
			return err
		}
		time.Sleep(pause)
	}
}

// Locations returns the names of the locations, in the order of their definition.
func (p *Planet) Locations() (names []string) {
	for _, m := range p.Find("") {
		if name := m.Config.Location.Name; !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// CatchUp waits until the locations are members of a scope, take writes, and have what the others had committed. Unlike Settle, it
// leaves out further members, and writes may go on. The scope of another tenant is TENANT/NAME.
func (p *Planet) CatchUp(scope string, locations ...string) error {
	for _, from := range locations {
		for _, to := range locations {
			if err := Poll(Patience, func() error { return p.catchUp(scope, from, to, len(locations)) }); err != nil {
				return fmt.Errorf("%s from %s to %s: %w", scope, from, to, err)
			}
		}
	}
	return nil
}

func (p *Planet) catchUp(scope, from, to string, members int) error {
	source, err := p.copyAt(from, scope)
	if err != nil {
		return err
	}
	target, err := p.copyAt(to, scope)
	if err != nil {
		return err
	}
	if err := target.WritesRefused(); err != nil {
		return err
	}
	if len(target.Status().Members.Remaining()) < members || target.FeatureLevel() == 0 {
		return errors.New("the target does not know all members")
	}
	ctx, cancel := context.WithTimeout(p.Context(), Patience)
	defer cancel()
	return target.Await(ctx, source.Seen())
}

// copyAt returns a location's copy of a scope, at the set that serves it.
func (p *Planet) copyAt(location, scope string) (*fabric.Fabric, error) {
	tenant := Tenant
	if owner, name, found := strings.Cut(scope, "/"); found {
		tenant, scope = owner, name
	}
	first := p.Node(location)
	if first == nil {
		return nil, fmt.Errorf("%s does not run", location)
	}
	return cmp.Or(p.Node(location+"."+first.ServingSet(tenant, scope)), first).Fabric(tenant, scope)
}
