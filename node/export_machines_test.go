package node

import (
	"runtime"
	"time"
)

// StartMachineOn starts a machine with a given clock, network and disk.
var StartMachineOn = startMachineOn

// FakeFeatureLevel makes a machine report the feature level of an earlier version; 0 restores the real one.
func (m *MachineConfig) FakeFeatureLevel(level uint32) { m.level = level }

// FakeLoad makes a machine report that it uses the given share of its cores, and rebalance more often.
func (m *MachineConfig) FakeLoad(share float64) {
	began := time.Now()
	m.Balance, m.balanceInterval = true, 2*reportInterval
	m.processorTime = func() time.Duration {
		return time.Duration(share * float64(runtime.GOMAXPROCS(0)) * float64(time.Since(began)))
	}
}

// SetQueryBudget sets how long a query may run locally before it is forwarded. Tests raise it so that slow hardware does not forward short queries.
func (m *MachineConfig) SetQueryBudget(budget time.Duration) { m.queryBudget = budget }
