package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// startCopy starts a location from a copy of its folder, on ports of its own.
func startCopy(p *testplanet.Planet, name, data string) *node.Node {
	p.Helper()
	c := &p.Define("copy").Config
	c.Location.Name, c.Data = name, data
	p.Start("copy")
	return p.Node("copy")
}

// refused waits until a location takes no writes, for a reason that says something.
func refused(t *testing.T, n *node.Node, says string) {
	t.Helper()
	f, err := n.Fabric("demo", "_system")
	if err != nil {
		t.Fatal(err)
	}
	testplanet.Await(t, fmt.Sprintf("writes are refused: %s", says), func() bool {
		err := f.WritesRefused()
		return err != nil && strings.Contains(err.Error(), says)
	})
}

// TestAnEvictedFolderIsRefusedThoughItsNameIsTaken evicts a location, lets another one join under its name, and starts
// the folder of the first. All streams of that name are the successor's.
func TestAnEvictedFolderIsRefusedThoughItsNameIsTaken(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "ams", "syd") // both others dial syd, not it them
		fra := p.Fabric("fra", "_system")
		before := p.Fabric("syd", "_system").Status().Self
		p.Stop("syd")
		old := filepath.Join(p.Folder, "old")
		if err := os.Rename(filepath.Join(p.Folder, "syd"), old); err != nil {
			t.Fatal(err)
		}
		if err := p.Node("fra").Evict(p.Ctx(), "demo", "", "syd"); err != nil {
			t.Fatal(err)
		}
		p.Await("syd is out at fra", func() bool { return len(fra.Status().Members.Counted()) == 2 })
		p.Start("syd")
		if now := p.Fabric("syd", "_system").Status().Self; now == before {
			t.Fatal("the successor has the same incarnation")
		}
		refused(t, startCopy(p, "syd", old), "evicted")
	})
}
