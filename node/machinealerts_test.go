package node_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/node"
)

// TestMachineAlerts fills the disk of a machine, stops the machine and removes it.
func TestMachineAlerts(t *testing.T) {
	t.Parallel()
	g, rules := newMachineGroup(t, nil), newRuleTest(t)
	disks := [3]fillableDisk{{FS: disk.Real()}, {FS: disk.Real()}, {FS: disk.Real()}}
	start := func(i int) (err error) {
		g.machines[i], err = node.StartMachineOn(within(t), g.configs[i], env.Real(), &disks[i])
		return err
	}
	g.must(start(0))
	g.each([]int{1, 2}, start)
	// expect waits until the metric has one series for each given value, from machine a on.
	expect := func(what, metric string, values []float64, alerts ...string) {
		t.Helper()
		var s scrape
		eventually(t, what, func() bool {
			code, _, text := page(t, g.machines[1].URL()+"/metrics", key)
			if code != http.StatusOK || strings.Count(text, metric+"{") != len(values) {
				return false
			}
			s = scrape{}
			s.add(t, "fra", text)
			for i, v := range values {
				if s[metric+`{instance="fra",location="fra",machine="`+g.configs[i].Machine.Name+`"}`] != v {
					return false
				}
			}
			return s.highest("selvedge_machine_owner") == 1 && settled(s)
		})
		delete(s, `selvedge_last_backup_timestamp_seconds{instance="fra",}`) // this location makes no backups
		rules.add(what, s, s, alerts...)
	}
	expect("all machines are up", "selvedge_machine_up", []float64{1, 1, 1})
	disks[2].usedGiB.Store(100)
	expect("a follower's disk is low", "selvedge_machine_disk_free_bytes", []float64{100 << 30, 100 << 30, 0}, "SelvedgeMachineDiskLow")
	expect("a follower cannot own", "selvedge_machine_unfit", []float64{0, 0, 1}, "SelvedgeMachineUnfit")
	g.stop(2)
	expect("a machine is down", "selvedge_machine_up", []float64{1, 1, 0}, "SelvedgeMachineDown")

	self, err := g.client(1).Self(within(t))
	if err != nil || len(self.Machines) != 3 || self.Machines[2].State != client.MachineDown || self.Machines[2].Address != "" {
		t.Errorf("the location reports %+v, %v", self.Machines, err)
	}
	g.must(client.Machines{Client: g.client(1)}.Remove(within(t), "c"))
	expect("the machine is removed", "selvedge_machine_up", []float64{1, 1})
	rules.run(t)
}
