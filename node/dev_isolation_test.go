package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// A restarted development cluster (planet) first dials the ports of its last run. By then another cluster with the same
// location names may be using them.
func TestDevPlanetsRefuseEachOther(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		one, other := startDev(t, "fra,syd", ""), startDev(t, "fra,syd", "")
		defer closeDev(t, one)
		defer closeDev(t, other)
		if err := one.Node("fra").Probe(within(t), one.Node("syd")); err != nil {
			t.Errorf("a call within the planet: %v", err)
		}
		if err := one.Node("fra").Probe(within(t), other.Node("syd")); !strings.Contains(fmt.Sprint(err), "not of this mesh") {
			t.Errorf("a call to the other planet: %v, want a refusal of its certificate", err)
		}
	})
}
