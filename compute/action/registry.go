package action

import (
	"context"
	"fmt"
	"sync"

	"github.com/selvedge-db/selvedge/errcode"
)

// Limits of the actions of one tenant on a machine.
const (
	MaxCalls = 256
	MaxBytes = 512 << 20 // memory of their JavaScript instances and of the HTTP bodies in transit
)

// tenantShares is how many tenants can be at their limits at once: the machine's limits are that multiple of a tenant's.
const tenantShares = 4

var errMemory = fmt.Errorf("the running actions have used up their memory, which is at most %d MiB for a tenant: keep less data while waiting", MaxBytes>>20)

// Registry does admission control for a machine's running actions: user functions that may wait for other servers. The zero
// value is ready, and safe for concurrent use.
type Registry struct {
	mu      sync.Mutex
	calls   map[string]*Call // by id
	tenants map[string]usage // has only tenants with calls
	bytes   int
}

type usage struct{ calls, bytes int }

// Begin admits a call, after any running call with the same id has ended. Beyond the limits it refuses the call instead of
// queueing it, because the running actions may be waiting for this one. The caller must close the Call.
func (r *Registry) Begin(ctx context.Context, config Config) (*Call, error) {
	c := &Call{config: config, registry: r, done: make(chan struct{}), pending: map[int]pendingFetch{}, connectionSlots: make(chan struct{}, MaxConnections), fetchResults: make(chan fetchResult)}
	c.transactions.Transact = config.Transact
	for {
		earlier, err := r.add(c)
		if err != nil {
			return nil, err
		}
		if earlier == nil {
			c.ctx, c.cancel = context.WithCancelCause(ctx)
			return c, nil
		}
		config.Wait(ctx, func() {
			select {
			case <-earlier.done:
			case <-ctx.Done():
			}
		})
		if ctx.Err() != nil {
			return nil, errcode.Fail(errcode.DeadlineExceeded, "an earlier call of the action with the same id is still running")
		}
	}
}

// add registers c. If a call with the same id is running, it returns that call instead.
func (r *Registry) add(c *Call) (earlier *Call, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if earlier := r.calls[c.config.ID]; earlier != nil {
		return earlier, nil
	}
	used := r.tenants[c.config.Tenant]
	if used.calls >= MaxCalls || len(r.calls) >= tenantShares*MaxCalls {
		return nil, errcode.Fail(errcode.Overloaded, "too many actions are running, %d of them for this tenant; this one has not started", used.calls)
	}
	if r.calls == nil {
		r.calls, r.tenants = map[string]*Call{}, map[string]usage{}
	}
	r.calls[c.config.ID], r.tenants[c.config.Tenant] = c, usage{used.calls + 1, used.bytes}
	return nil, nil
}

// reserve adds to the memory of a call, unless that exceeds a limit. A negative amount frees memory.
func (r *Registry) reserve(c *Call, bytes int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	used := r.tenants[c.config.Tenant]
	if bytes > MaxBytes-used.bytes || int64(r.bytes)+int64(bytes) >= tenantShares*MaxBytes {
		return false
	}
	c.reservedBytes, r.bytes, r.tenants[c.config.Tenant] = c.reservedBytes+bytes, r.bytes+bytes, usage{used.calls, used.bytes + bytes}
	return true
}

func (r *Registry) remove(c *Call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	used := r.tenants[c.config.Tenant]
	r.bytes, r.tenants[c.config.Tenant] = r.bytes-c.reservedBytes, usage{used.calls - 1, used.bytes - c.reservedBytes}
	if used.calls == 1 {
		delete(r.tenants, c.config.Tenant)
	}
	delete(r.calls, c.config.ID)
	close(c.done)
}
