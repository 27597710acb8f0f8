package sandbox

import (
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/internal/env"
)

// EngineFolder holds the compiled engine, which all pools and processes of the tests share. TestMain fills it.
var EngineFolder string

// NewCachedPool returns a pool that reads its engine from EngineFolder.
func NewCachedPool(limits quickjs.Limits) *Pool {
	p := NewPool(env.RealClock(), limits)
	p.folder = EngineFolder
	return p
}
