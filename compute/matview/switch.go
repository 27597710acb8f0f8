package matview

import (
	"context"
	"time"
)

// switchWait bounds the wait of all calls for the rows of a changed query. After it, only those that read them wait; see UnbuiltOption.
const switchWait = 2 * time.Second

// HasSwitched reports whether AwaitSwitch has ended for the pointer of an application (changeset.SwitchedAt).
func (v *Views) HasSwitched(pointer int64) bool { return v.switchedAt.Load() >= pointer }

// AwaitSwitch waits for the queries that have changed, so that the new version of an application does not read the rows of the old one.
func (v *Views) AwaitSwitch(ctx context.Context, pointer int64) {
	limited, cancel := context.WithTimeout(ctx, switchWait)
	defer cancel()
	defined, _ := v.definitions() // without the parent, the call fails anyway
	for name, d := range defined {
		v.mu.Lock()
		w, isRebuilding := v.running[name], v.redefined[name]
		v.mu.Unlock()
		if isRebuilding || w != nil && !w.definition.hasSameRows(&d) {
			_ = v.AwaitBuilt(limited, name) // the state of the query shows a failure
		}
	}
	if ctx.Err() == nil {
		v.mu.Lock()
		defer v.mu.Unlock()
		if !v.HasSwitched(pointer) {
			v.switchedAt.Store(pointer)
			clear(v.redefined)
		}
	}
}
