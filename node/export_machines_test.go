package node

import (
	"runtime"
	"time"
)

// StartMachineOn starts a machine with a given clock, network and disk.
var StartMachineOn = startMachineOn

// PlayLevel makes a machine report the feature level of an earlier version; 0 ends that.
func (m *MachineConfig) PlayLevel(level uint32) { m.level = level }

// PlayLoad makes a machine report that it uses a share of its cores, and balance more often.
func (m *MachineConfig) PlayLoad(share float64) {
	began := time.Now()
	m.Balance, m.balanceInterval = true, 2*reportInterval
	m.processorTime = func() time.Duration {
		return time.Duration(share * float64(runtime.GOMAXPROCS(0)) * float64(time.Since(began)))
	}
}

// SetQueryBudget keeps a slow test machine from passing short queries on.
func (m *MachineConfig) SetQueryBudget(budget time.Duration) { m.queryBudget = budget }
