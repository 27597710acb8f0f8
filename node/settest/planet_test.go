package settest

import (
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/value"
)

const (
	tenant   = testplanet.Tenant
	key      = testplanet.Key
	patience = testplanet.Patience
)

func TestMain(m *testing.M) { testnet.Main(m) }

// planet lets the tests of this package add methods, and act at the steps of a move.
type planet struct {
	*testplanet.Planet
	onStep atomic.Pointer[func(endpoint, step string) (crash bool)]
}

func newPlanet(t *testing.T, machines ...string) *planet {
	p := &planet{Planet: testplanet.New(t)}
	p.Fixture.OnMoveStep = func(endpoint, step string) bool {
		hook := p.onStep.Load()
		return hook != nil && (*hook)(endpoint, step)
	}
	p.Add(machines...)
	return p
}

func field(v value.Value, path ...string) value.Value {
	for _, name := range path {
		v, _ = v.Get(name)
	}
	return v
}
