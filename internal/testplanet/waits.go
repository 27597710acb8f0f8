package testplanet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
)

const pollInterval = 20 * time.Millisecond

// Must fails the test on an error.
func (p *Planet) Must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

// WantError fails the test unless err has all the texts.
func (p *Planet) WantError(err error, texts ...string) {
	p.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			p.Fatalf("want an error with %q: %v", text, err)
		}
	}
}

// Ctx returns a context that ends after Patience. It is for helpers that have a test, but not its planet.
func Ctx(tb testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(tb.Context(), Patience)
	tb.Cleanup(cancel)
	return ctx
}

// Ctx returns a context that ends after Patience.
func (p *Planet) Ctx() context.Context { return Ctx(p.T) }

// Pass lets time pass.
func (p *Planet) Pass(d time.Duration) { time.Sleep(d) }

// Eventually repeats an attempt until it succeeds.
func (p *Planet) Eventually(attempt func() error) {
	p.Helper()
	eventually(p.T, attempt)
}

func eventually(tb testing.TB, attempt func() error) {
	tb.Helper()
	for ctx, err := Ctx(tb), attempt(); err != nil; err = attempt() {
		if env.Sleep(ctx, env.RealClock(), pollInterval) != nil {
			tb.Fatal(err)
		}
	}
}

// Await waits until a condition holds. It is for helpers that have a test, but not its planet.
func Await(tb testing.TB, what string, holds func() bool) {
	tb.Helper()
	eventually(tb, func() error {
		if holds() {
			return nil
		}
		return errors.New("waited in vain for: " + what)
	})
}

// Await is Eventually for a condition. what names it in the failure.
func (p *Planet) Await(what string, holds func() bool) {
	p.Helper()
	Await(p.T, what, holds)
}

// Settle waits until all members of each scope, such as shop or shop.eu, have heard each other, take writes and have applied the same
// entries. The members must be running.
func (p *Planet) Settle(scopes ...string) {
	p.Helper()
	for _, scope := range scopes {
		p.Eventually(func() error { return p.checkSettled(scope) })
	}
}

func (p *Planet) checkSettled(scope string) error {
	copies := p.copiesOf(scope)
	if len(copies) == 0 {
		return fmt.Errorf("no location has %s", scope)
	}
	for location, f := range copies {
		if err := f.WritesRefused(); err != nil {
			return fmt.Errorf("%s at %s: %w", scope, location, err)
		}
		for _, m := range f.Status().Members.Remaining() {
			if other := copies[m.Name]; other == nil || f.FeatureLevel() == 0 || !other.Seen().Equal(f.Seen()) {
				return fmt.Errorf("%s differs between %s and %s", scope, location, m.Name)
			}
		}
	}
	return nil
}

// copiesOf returns, by location, the copies of a scope at the sets that serve it.
func (p *Planet) copiesOf(scope string) map[string]*fabric.Fabric {
	copies := map[string]*fabric.Fabric{}
	for _, m := range slices.DeleteFunc(p.Find(""), func(m *Machine) bool { return m.Running == nil && m.Single == nil }) {
		location := m.Config.Location.Name
		n := p.Node(location)
		if n != nil && m.Single == nil {
			if set := n.ServingSet(Tenant, scope); set != "" && set != "a" {
				n = p.Node(location + "." + set)
			}
		}
		if n == nil {
			continue
		}
		if f, err := n.Fabric(Tenant, scope); err == nil && f.Here() {
			copies[location] = f
		}
	}
	return copies
}
