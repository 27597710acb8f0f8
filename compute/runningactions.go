package compute

import (
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/region"
)

// RunningActions lists the calls of actions on this machine, so that a deploy can wait for the versions that it has replaced, and an
// erasure for the calls that may have read its subject. The zero value is ready.
type RunningActions struct {
	mu    sync.Mutex
	last  uint64
	calls map[uint64]runningAction // by ActionCall.Number
}

type runningAction struct {
	tenant, fabric string
	function       *function.Function
}

// ActionCall identifies a call among those of one machine since its start.
type ActionCall struct {
	Function string `json:"function"`
	Number   uint64 `json:"number"`
}

// Add lists a call in a fabric or one of its regions until done is called.
func (r *RunningActions) Add(tenant, fabric string, fn *function.Function) (done func()) {
	parent, _ := region.SplitFabric(fabric)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.calls == nil {
		r.calls = map[uint64]runningAction{}
	}
	r.last++
	number := r.last
	r.calls[number] = runningAction{tenant, parent, fn}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.calls, number)
	}
}

// Versions returns the keys of the versions that have calls in a fabric.
func (r *RunningActions) Versions(tenant, fabric string) (keys []string) {
	r.each(tenant, fabric, func(_ uint64, fn *function.Function) { keys = append(keys, fn.Key()) })
	slices.Sort(keys)
	return slices.Compact(keys)
}

// WithHosts returns the calls in a fabric that can queue requests.
func (r *RunningActions) WithHosts(tenant, fabric string) (calls []ActionCall) {
	r.each(tenant, fabric, func(number uint64, fn *function.Function) {
		if fn.IsActionWithHosts() {
			calls = append(calls, ActionCall{fn.Name, number})
		}
	})
	return calls
}

func (r *RunningActions) each(tenant, fabric string, visit func(uint64, *function.Function)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for number, call := range r.calls {
		if call.tenant == tenant && call.fabric == fabric {
			visit(number, call.function)
		}
	}
}
