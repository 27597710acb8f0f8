package sandbox

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/compute/quickjs"
)

// maxActionProcesses bounds the processes for actions. If more tenants run actions at once, they share processes.
const maxActionProcesses = 4

// actionProcess is a child process that runs only actions: functions that span several transactions and may wait for other
// services. Actions run long and cannot safely be repeated, so they must not be killed because of another tenant's function.
type actionProcess struct {
	*Process
	calls      map[string]int // running actions by tenant
	lastTenant string         // the last tenant to use it, whose instances are probably still warm
}

// rank orders the processes for an action of a tenant; the lowest is best.
func (a *actionProcess) rank(tenant string) int {
	switch {
	case a.calls[tenant] > 0:
		return -2
	case len(a.calls) == 0 && a.lastTenant == tenant:
		return -1
	}
	return len(a.calls)
}

// acquireActionProcess chooses the process for an action. The caller calls release when the action has ended.
func (p *Process) acquireActionProcess(tenant string) (process *Process, release func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	a := slices.MinFunc(p.actions, func(a, b *actionProcess) int { return a.rank(tenant) - b.rank(tenant) })
	a.calls[tenant]++
	a.lastTenant = tenant
	return a.Process, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if a.calls[tenant]--; a.calls[tenant] == 0 {
			delete(a.calls, tenant)
		}
	}
}

// invokeAction is invoke for an action, which gives up its call slot whenever it waits. Package action bounds the memory of waiting actions.
func (p *Process) invokeAction(ctx context.Context, f *Function, event []byte, host quickjs.Host) (quickjs.Result, error) {
	if err := p.slots.acquire(ctx, f.Tenant); err != nil {
		return quickjs.Result{}, err
	}
	yielding := &yieldingHost{Host: host, ctx: ctx, slots: &p.slots, tenant: f.Tenant, holdsSlot: true}
	defer yielding.release()
	process, release := p.acquireActionProcess(f.Tenant)
	defer release()
	r, pending, err := process.begin()
	if err != nil {
		return quickjs.Result{}, err
	}
	return process.invokeIn(ctx, r, pending, kindCall, f, event, yielding)
}

// yieldingHost frees the slot of an action during the host calls that may wait.
type yieldingHost struct {
	quickjs.Host
	ctx       context.Context
	slots     *callSlots
	tenant    string
	holdsSlot bool
}

// Ask implements quickjs.Host.
func (h *yieldingHost) Ask(method string, arguments []byte) []byte {
	if !quickjs.MayWait(method) || h.ctx.Err() != nil {
		return h.Host.Ask(method, arguments)
	}
	h.release()
	answer := h.Host.Ask(method, arguments)
	h.holdsSlot = h.slots.acquire(h.ctx, h.tenant) == nil // a cancelled call is about to be stopped
	return answer
}

func (h *yieldingHost) release() {
	if h.holdsSlot {
		h.holdsSlot = false
		h.slots.release(h.tenant)
	}
}
