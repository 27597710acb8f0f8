package node_test

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/machine"
)

// monitoredMachines is a location of three machines whose scrapes become the cases of a ruleTest. Machine b stays healthy, and is scraped.
type monitoredMachines struct {
	*machineGroup
	t      *testing.T
	rules  *ruleTest
	faults [3]*disk.Fault
	disks  [3]fillableDisk
}

// TestMachineAlerts causes the failures that docs/operate/machines.md lists.
func TestMachineAlerts(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		m := &monitoredMachines{machineGroup: newMachineGroup(t, nil), t: t, rules: newRuleTest(t)}
		for i := range m.disks {
			m.faults[i] = disk.NewFault(disk.Real())
			m.disks[i].FS = m.faults[i]
		}
		m.must(m.startMonitored(0))
		m.inParallel([]int{1, 2}, m.startMonitored)
		m.createCollection(0)
		m.expect("all machines are up", "selvedge_machine_up", []float64{1, 1, 1})
		m.stepClock()
		m.fillDisk()
		m.failSync()
		m.damageCopy()
		m.hangOwner()
		m.loseMachines()
		m.rules.run(t)
	})
}

func (m *monitoredMachines) startMonitored(i int) (err error) {
	e := testnet.Env(m.t, "fra")
	e.Clock = steppedClock{e.Clock, &m.clockSkewMs[i]}
	m.machines[i], err = node.StartMachineOn(within(m.t), m.configs[i], e, &m.disks[i])
	return err
}

// await scrapes until the metric has exactly the given values, one per machine beginning with a, and the location has a leader and is healthy.
func (m *monitoredMachines) await(what, metric string, values []float64) (s scrape) {
	m.t.Helper()
	eventually(m.t, what, func() bool {
		code, _, text := page(m.t, m.machines[1].URL()+"/metrics", key)
		if code != http.StatusOK || strings.Count(text, metric+"{") != len(values) {
			return false
		}
		s = scrape{}
		s.add(m.t, "fra", text)
		for i, v := range values {
			if s[metric+`{instance="fra",location="fra",machine="`+m.configs[i].Machine.Name+`"}`] != v {
				return false
			}
		}
		return s.highest("selvedge_machine_owner") == 1 && isHealthy(s)
	})
	delete(s, `selvedge_last_backup_timestamp_seconds{instance="fra",}`) // this location makes no backups
	return s
}

func (m *monitoredMachines) expect(what, metric string, values []float64, alerts ...string) {
	m.t.Helper()
	s := m.await(what, metric, values)
	m.rules.add(what, s, s, alerts...)
}

func (m *monitoredMachines) stepClock() {
	m.clockSkewMs[2].Store(hour)
	m.expect("a clock is wrong", "selvedge_machine_unfit", []float64{0, 0, 1}, "SelvedgeMachineUnfit")
	m.clockSkewMs[2].Store(0)
	m.await("the clock is right again", "selvedge_machine_unfit", []float64{0, 0, 0})
}

// failOperations makes one kind of operation fail on the disk of machine c, and commits a write.
func (m *monitoredMachines) failOperations(kind string, err error) {
	m.faults[2].Plan(func(_ int64, op disk.Op) error {
		if op.Kind == kind {
			return err
		}
		return nil
	})
	m.insert(0, kind)
}

func (m *monitoredMachines) fillDisk() {
	m.disks[2].usedGiB.Store(100)
	m.expect("a disk is low", "selvedge_machine_disk_free_bytes", []float64{100 << 30, 100 << 30, 0}, "SelvedgeMachineDiskLow")
	m.expect("a follower cannot own", "selvedge_machine_unfit", []float64{0, 0, 1}, "SelvedgeMachineUnfit")
	m.failOperations("write", syscall.ENOSPC)
	m.expect("a disk is full", "selvedge_machine_up", []float64{1, 1, 0}, "SelvedgeMachineDown")
	m.disks[2].usedGiB.Store(0)
	m.faults[2].Plan(nil)
	eventually(m.t, "the machine has room again", func() bool { return m.ready(2) })
}

func (m *monitoredMachines) failSync() {
	m.failOperations("sync", syscall.EIO)
	eventually(m.t, "the machine stops", func() bool { return len(m.machines[2].Failed()) > 0 })
	m.expect("a sync fails", "selvedge_machine_up", []float64{1, 1, 0}, "SelvedgeMachineDown")
	m.stop(2)
	m.faults[2].Plan(nil)
}

func (m *monitoredMachines) damageCopy() {
	flipBits(m.t, filepath.Join(m.configs[2].Data, "*.sst"))
	m.must(m.startMonitored(2))
	m.expect("a copy is damaged", "selvedge_machine_damaged", []float64{0, 0, 1}, "SelvedgeMachineDamage")
	m.must(os.RemoveAll(filepath.Join(m.configs[2].Data, machine.DamagedFolder)))
	m.await("the damaged files are deleted", "selvedge_machine_damaged", []float64{0, 0, 0})
	eventually(m.t, "the machine has a new copy", func() bool { return m.ready(2) })
}

func (m *monitoredMachines) hangOwner() {
	hanging, release := context.WithCancel(m.t.Context())
	defer release()
	m.faults[0].Plan(func(int64, disk.Op) error {
		<-hanging.Done()
		return nil
	})
	owner := m.client(0)
	go func() { _, _ = owner.Insert(hanging, "c", struct{}{}, client.WriteOptions{}) }()
	m.awaitOwner(1, 2)
	eventually(m.t, "the list of machines gives the cause", func() bool { return m.machines[1].Members().List()[0].Detail == "its disk does not answer" })
	m.expect("the owner's disk hangs", "selvedge_machine_up", []float64{0, 1, 1}, "SelvedgeMachineDown")
	release()
	m.await("the disk answers again", "selvedge_machine_up", []float64{1, 1, 1})
}

func (m *monitoredMachines) loseMachines() {
	m.stop(2)
	m.expect("a machine is down", "selvedge_machine_up", []float64{1, 1, 0}, "SelvedgeMachineDown")
	self, err := m.client(1).Self(within(m.t))
	if err != nil || len(self.Machines) != 3 || self.Machines[2].State != client.MachineDown || self.Machines[2].Address != "" {
		m.t.Errorf("the location reports %+v, %v", self.Machines, err)
	}
	m.must(client.Machines{Client: m.client(1)}.Remove(within(m.t), "c"))
	m.expect("the machine is removed", "selvedge_machine_up", []float64{1, 1})

	m.stop(0)
	eventually(m.t, "the scrape fails", func() bool {
		code, _, _ := page(m.t, m.machines[1].URL()+"/metrics", key)
		return code == http.StatusServiceUnavailable
	})
	failed := scrape{`up{instance="fra",job="selvedge"}`: 0} // all that Prometheus records of such a scrape
	m.rules.add("no majority", failed, failed, "SelvedgeDown")
}
