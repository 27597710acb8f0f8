package settest

import (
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

func field(v value.Value, path ...string) value.Value {
	for _, name := range path {
		v, _ = v.Get(name)
	}
	return v
}
