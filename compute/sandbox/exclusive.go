package sandbox

import (
	"context"
	"log/slog"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/internal/env"
)

// maxExclusiveProcesses bounds the child processes of an Exclusive, and so its concurrent calls.
const maxExclusiveProcesses = 4

// Exclusive runs one call at a time in each of several child processes. It is for an engine that can enforce a limit only
// by ending its process: ErrLost then concerns the call that gets it, and no other.
type Exclusive struct {
	slots callSlots
	all   []*Process

	mu   sync.Mutex
	free []*Process // a stack, so that further processes start only for concurrent calls
}

// NewExclusive returns an Exclusive. The command must run ServeEngine on its standard input and output.
func NewExclusive(command []string, clock env.Clock, log *slog.Logger) *Exclusive {
	e := &Exclusive{slots: callSlots{limit: maxExclusiveProcesses}}
	for range maxExclusiveProcesses {
		e.all = append(e.all, &Process{command: command, clock: clock, log: log, all: map[*subprocess]struct{}{}})
	}
	e.free = slices.Clone(e.all)
	return e
}

// Run waits for a free process, and runs the call in it.
func (e *Exclusive) Run(ctx context.Context, f *Function, event []byte, host quickjs.Host) (quickjs.Result, error) {
	if err := e.slots.acquire(ctx, f.Tenant); err != nil {
		return quickjs.Result{}, err
	}
	defer e.slots.release(f.Tenant)
	e.mu.Lock()
	p := e.free[len(e.free)-1]
	e.free = e.free[:len(e.free)-1]
	e.mu.Unlock()
	defer func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.free = append(e.free, p)
	}()
	return p.invoke(ctx, kindCall, f, event, host)
}

// Close kills the processes. Running calls fail.
func (e *Exclusive) Close() {
	for _, p := range e.all {
		p.Close()
	}
}
