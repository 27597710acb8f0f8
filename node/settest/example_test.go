package settest

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// This is the example of CONTRIBUTING.md.
func TestCut(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra", "syd/a1", "syd/a2", "syd/a3")
		heal := p.Cut("fra", "syd")
		p.Call("fra", "_system", `POST /collection {"name": "c"}`)
		_, err := p.Try("syd/a1", "_system", "GET /collection/c")
		p.WantError(err, " 404 ")
		heal()
		p.Settle("_system")
		p.Call("syd/a1", "_system", "GET /collection/c")
	})
}
