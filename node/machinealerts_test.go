package node_test

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node/machine"
)

// machineMonitor scrapes a location of three machines, and adds the cases of a ruleTest. It asks a2, which stays healthy.
type machineMonitor struct {
	*testplanet.Planet
	rules  *ruleTest
	faults map[string]*disk.Fault // by machine
}

// TestMachineAlerts causes the failures that docs/operate/machines.md lists.
func TestMachineAlerts(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		m := &machineMonitor{testplanet.New(t), newRuleTest(t), map[string]*disk.Fault{}}
		for _, name := range []string{"fra/a1", "fra/a2", "fra/a3"} {
			m.faults[name] = disk.NewFault(disk.Real())
			m.Define(name).Disk = m.faults[name]
			m.SetRoom(name, testplanet.DiskBytes)
			m.Start(name)
		}
		createLocalCollection(m.Planet, "fra/a1")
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

// await scrapes until the metric has exactly the given values, one per machine beginning with a1, and the location has a leader and is healthy.
func (m *machineMonitor) await(what, metric string, values []float64) (s scrape) {
	m.Helper()
	m.Await(what, func() bool {
		code, _, text := page(m.T, m.URL("fra/a2")+"/metrics", key)
		if code != http.StatusOK || strings.Count(text, metric+"{") != len(values) {
			return false
		}
		s = scrape{}
		s.add(m.T, "fra", text)
		for i, v := range values {
			if s[metric+`{instance="fra",location="fra",machine="`+m.Find("")[i].Config.Machine.Name+`"}`] != v {
				return false
			}
		}
		return s.highest("selvedge_machine_owner") == 1 && isHealthy(s)
	})
	delete(s, `selvedge_last_backup_timestamp_seconds{instance="fra",}`) // this location makes no backups
	return s
}

func (m *machineMonitor) expect(what, metric string, values []float64, alerts ...string) {
	m.Helper()
	s := m.await(what, metric, values)
	m.rules.add(what, s, s, alerts...)
}

func (m *machineMonitor) stepClock() {
	m.SetClock("fra/a3", time.Hour)
	m.expect("a clock is wrong", "selvedge_machine_unfit", []float64{0, 0, 1}, "SelvedgeMachineUnfit")
	m.SetClock("fra/a3", 0)
	m.await("the clock is right again", "selvedge_machine_unfit", []float64{0, 0, 0})
}

// failOperations makes one kind of operation fail on the disk of machine a3, and commits a write.
func (m *machineMonitor) failOperations(kind string, err error) {
	m.faults["fra/a3"].Plan(func(_ int64, op disk.Op) error {
		if op.Kind == kind {
			return err
		}
		return nil
	})
	insertText(m.Planet, "fra/a1", kind)
}

func (m *machineMonitor) fillDisk() {
	m.SetRoom("fra/a3", 0)
	m.expect("a disk is low", "selvedge_machine_disk_free_bytes", []float64{100 << 30, 100 << 30, 0}, "SelvedgeMachineDiskLow")
	m.expect("a follower cannot own", "selvedge_machine_unfit", []float64{0, 0, 1}, "SelvedgeMachineUnfit")
	m.failOperations("write", syscall.ENOSPC)
	m.expect("a disk is full", "selvedge_machine_up", []float64{1, 1, 0}, "SelvedgeMachineDown")
	m.SetRoom("fra/a3", testplanet.DiskBytes)
	m.faults["fra/a3"].Plan(nil)
	m.Await("the machine has room again", func() bool { return m.Ready("fra/a3") })
}

func (m *machineMonitor) failSync() {
	m.failOperations("sync", syscall.EIO)
	m.Await("the machine stops", func() bool { return len(m.Machine("fra/a3").Running.Failed()) > 0 })
	m.expect("a sync fails", "selvedge_machine_up", []float64{1, 1, 0}, "SelvedgeMachineDown")
	m.Stop("fra/a3")
	m.faults["fra/a3"].Plan(nil)
}

func (m *machineMonitor) damageCopy() {
	flipBits(m.T, filepath.Join(m.Machine("fra/a3").Config.Data, "*.sst"))
	m.Start("fra/a3")
	m.expect("a copy is damaged", "selvedge_machine_damaged", []float64{0, 0, 1}, "SelvedgeMachineDamage")
	m.Must(os.RemoveAll(filepath.Join(m.Machine("fra/a3").Config.Data, machine.DamagedFolder)))
	m.await("the damaged files are deleted", "selvedge_machine_damaged", []float64{0, 0, 0})
	m.Await("the machine has a new copy", func() bool { return m.Ready("fra/a3") })
}

func (m *machineMonitor) hangOwner() {
	hanging, release := context.WithCancel(m.Context())
	defer release()
	m.faults["fra/a1"].Plan(func(int64, disk.Op) error {
		<-hanging.Done()
		return nil
	})
	owner := m.Client("fra/a1", "")
	go func() { _, _ = owner.Insert(hanging, "c", struct{}{}, client.WriteOptions{}) }()
	m.Owner("fra/a2", "fra/a3")
	m.Await("the list of machines gives the cause", func() bool {
		return m.Machine("fra/a2").Running.Members().List()[0].Detail == "its disk does not answer"
	})
	m.expect("the owner's disk hangs", "selvedge_machine_up", []float64{0, 1, 1}, "SelvedgeMachineDown")
	release()
	m.await("the disk answers again", "selvedge_machine_up", []float64{1, 1, 1})
}

func (m *machineMonitor) loseMachines() {
	m.Stop("fra/a3")
	m.expect("a machine is down", "selvedge_machine_up", []float64{1, 1, 0}, "SelvedgeMachineDown")
	self, err := m.Client("fra/a2", "").Self(m.Ctx())
	if err != nil || len(self.Machines) != 3 || self.Machines[2].State != client.MachineDown || self.Machines[2].Address != "" {
		m.Errorf("the location reports %+v, %v", self.Machines, err)
	}
	m.Must(client.Machines{Client: m.Client("fra/a2", "")}.Remove(m.Ctx(), "a3"))
	m.expect("the machine is removed", "selvedge_machine_up", []float64{1, 1})

	m.Stop("fra/a1")
	m.Await("the scrape fails", func() bool {
		code, _, _ := page(m.T, m.URL("fra/a2")+"/metrics", key)
		return code == http.StatusServiceUnavailable
	})
	failed := scrape{`up{instance="fra",job="selvedge"}`: 0} // all that Prometheus records of such a scrape
	m.rules.add("no majority", failed, failed, "SelvedgeDown")
}
