package node

import (
	"runtime"
	"time"
)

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
