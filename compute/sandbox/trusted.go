package sandbox

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/compute/quickjs"
)

// HybridRunner runs the JavaScript of trusted tenants in a Pool, which saves the round trip to the Process. The
// compiler, WebAssembly modules and all other tenants use the Process.
type HybridRunner struct {
	*Process
	Pool    *Pool
	Tenants []string
}

// Run calls a function. Without an event it only loads it.
func (t HybridRunner) Run(ctx context.Context, f *Function, event []byte, host quickjs.Host) (quickjs.Result, error) {
	if !f.Module && slices.Contains(t.Tenants, f.Tenant) {
		return t.Pool.Run(ctx, f, event, host)
	}
	return t.Process.Run(ctx, f, event, host)
}
