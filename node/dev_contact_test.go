package node_test

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// roundTrip puts the locations of a dev planet that far apart.
func roundTrip(d time.Duration) func(*node.DevConfig) {
	return func(c *node.DevConfig) { c.WAN.RoundTrip = d }
}

func TestDevStartsWithAllLocationsUp(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		d := testplanet.NewDev(t, "fra,syd,tok", t.TempDir(), roundTrip(200*time.Millisecond))
		for _, n := range d.Nodes() {
			var up []string
			for _, l := range n.AllLocations() {
				if l.State == "up" {
					up = append(up, l.Name)
				}
			}
			if len(up) != 3 {
				t.Errorf("%s lists only %v as up", n.Local().Name, up)
			}
		}
	})
}
