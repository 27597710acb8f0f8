package node_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
)

// A backup that is opened in isolation starts no background runners, ships no backups and does not use the network.
func TestIsolatedCopyIsPassive(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra", "syd")
		isolated, err := node.Restorer{Backup: backUp(p, "fra"), Data: t.TempDir()}.OpenIsolated(p.Ctx(), "demo", "shop")
		if err != nil {
			t.Fatal(err)
		}
		if runs, ships, dials := isolated.Activity(p.Ctx()); runs || ships || dials {
			t.Errorf("runners %v, backups %v, network %v", runs, ships, dials)
		}
		if err := isolated.Close(p.Ctx()); err != nil {
			t.Error(err)
		}
	})
}

// A restore that continues without the other locations (Alone) reports the fabrics whose data the backup lacks, and fails if
// _system is one of them. UndoCopy simulates a backup that was taken before a fabric's data had arrived.
func TestRestoreNamesIncompleteFabrics(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra")
		if err := p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "partial"}); err != nil {
			t.Fatal(err)
		}
		var missing []string
		r := node.Restorer{Backup: backUp(p, "fra"), Alone: true, OnMissing: func(_, name string) { missing = append(missing, name) }}
		restoreWithout := func(name string) error {
			if err := node.UndoCopy(r.Backup, name); err != nil {
				t.Fatal(err)
			}
			r.Data = t.TempDir()
			_, err := r.Run(p.Ctx())
			return err
		}
		if err := restoreWithout("partial"); err != nil || !slices.Equal(missing, []string{"partial"}) {
			t.Fatalf("missing %v, error %v", missing, err)
		}
		restoreFrom(p, r.Backup, "fra", true)
		if err := p.Node("fra").DropFabric(p.Ctx(), "demo", "partial"); err != nil {
			t.Error(err)
		}
		if err := p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "partial"}); err != nil {
			t.Error(err)
		}
		p.Stop("fra")
		if err := restoreWithout("_system"); err == nil || !strings.Contains(err.Error(), "cannot continue alone") {
			t.Errorf("without _system: %v", err)
		}
	})
}
