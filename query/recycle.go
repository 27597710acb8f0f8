package query

import "github.com/selvedge-db/selvedge/query/exec"

// recycle saves the statistics of a finished run (the executor's state for one query) and returns the run to the engine's pool.
// It is called before Start returns, so the only concurrent users of the run are Kill and the listing of running queries. Both
// go through withRun.
func (x *Execution) recycle(run *exec.Run) {
	// The run is not recycled if the request (x.r) is profiled or is part of a query over regions, or if the run has warnings.
	if x.r.Options.Profile != 0 || x.r.Part != nil || len(run.Warnings()) > 0 {
		return
	}
	x.figures = run.Stats()
	x.waited += run.Given() // time that the run has already reported to the processor scheduler
	x.runMu.Lock()
	x.run.Store(nil)
	x.runMu.Unlock()
	x.e.runs.Recycle(run)
}

// withRun lets another goroutine use the run, if there is one. The run cannot pass to another query during the call.
func (x *Execution) withRun(use func(*exec.Run)) {
	x.runMu.Lock()
	defer x.runMu.Unlock()
	if run := x.run.Load(); run != nil {
		use(run)
	}
}
