package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// A restarted development cluster (planet) first dials the ports of its last run. By then another cluster with the same
// location names may be using them.
func TestDevPlanetsRefuseEachOther(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		one, other := testplanet.NewDev(t, "fra,syd", ""), testplanet.NewDev(t, "fra,syd", "")
		if err := one.Node("fra").Probe(testplanet.Ctx(t), one.Node("syd")); err != nil {
			t.Errorf("a call within the planet: %v", err)
		}
		if err := one.Node("fra").Probe(testplanet.Ctx(t), other.Node("syd")); !strings.Contains(fmt.Sprint(err), "not of this mesh") {
			t.Errorf("a call to the other planet: %v, want a refusal of its certificate", err)
		}
	})
}
