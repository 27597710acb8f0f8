package sandbox

import (
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/internal/env"
)

// EngineFolder holds the compiled engine, which all pools and processes of the tests share. TestMain fills it.
var EngineFolder string

// KillProcessesOf kills the child processes in which a tenant's function and its action would run, as the watchdog does for stuck ones.
func (p *Process) KillProcessesOf(tenant string) {
	forActions, leave := p.acquireActionProcess(tenant)
	defer leave()
	for _, process := range []*Process{p, forActions} {
		process.mu.Lock()
		r := process.active
		process.mu.Unlock()
		if r != nil {
			process.kill(r)
			<-r.exited
		}
	}
}

// NewCachedPool returns a pool that reads its engine from EngineFolder.
func NewCachedPool(limits quickjs.Limits) *Pool {
	p := NewPool(env.RealClock(), limits)
	p.cacheFolder = EngineFolder
	return p
}
