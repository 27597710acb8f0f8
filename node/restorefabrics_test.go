package node_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/node"
)

// A backup that is opened in isolation starts no background runners, ships no backups and does not use the network.
func TestIsolatedCopyIsPassive(t *testing.T) {
	t.Parallel()
	s := newShop(t, "fra", "syd")
	isolated, err := node.Restorer{Backup: s.backUp("fra"), Data: t.TempDir()}.OpenIsolated(within(t), "demo", "shop")
	if err != nil {
		t.Fatal(err)
	}
	if runs, ships, dials := isolated.Activity(within(t)); runs || ships || dials {
		t.Errorf("runners %v, backups %v, network %v", runs, ships, dials)
	}
	if err := isolated.Close(within(t)); err != nil {
		t.Error(err)
	}
}

// A restore that continues without the other locations (Alone) reports the fabrics whose data the backup lacks, and fails if
// _system is one of them. UndoCopy simulates a backup that was taken before a fabric's data had arrived.
func TestRestoreNamesIncompleteFabrics(t *testing.T) {
	t.Parallel()
	s := newShop(t, "fra")
	if err := s.nodes["fra"].CreateFabric(within(t), "demo", api.FabricSpec{Name: "partial"}); err != nil {
		t.Fatal(err)
	}
	var missing []string
	r := node.Restorer{Backup: s.backUp("fra"), Alone: true, OnMissing: func(_, name string) { missing = append(missing, name) }}
	restoreWithout := func(name string) error {
		if err := node.UndoCopy(r.Backup, name); err != nil {
			t.Fatal(err)
		}
		r.Data = t.TempDir()
		_, err := r.Run(within(t))
		return err
	}
	if err := restoreWithout("partial"); err != nil || !slices.Equal(missing, []string{"partial"}) {
		t.Fatalf("missing %v, error %v", missing, err)
	}
	s.restoreFrom(r.Backup, "fra", true)
	if err := s.nodes["fra"].DropFabric(within(t), "demo", "partial"); err != nil {
		t.Error(err)
	}
	if err := s.nodes["fra"].CreateFabric(within(t), "demo", api.FabricSpec{Name: "partial"}); err != nil {
		t.Error(err)
	}
	s.stop("fra")
	if err := restoreWithout("_system"); err == nil || !strings.Contains(err.Error(), "cannot continue alone") {
		t.Errorf("without _system: %v", err)
	}
}
