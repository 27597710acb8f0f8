package node_test

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestDevStartsWithAllLocationsUp(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		d := startFar(t, "fra,syd,tok", t.TempDir(), 200*time.Millisecond)
		defer closeDev(t, d)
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
