package sandbox

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/compute/quickjs"
)

// Trusting runs the JavaScript of some owners in a Pool, which saves the way to the Process and back. Everything else runs there: the compiler, and
// modules in WebAssembly.
type Trusting struct {
	*Process
	Pool   *Pool
	Owners []string
}

// Run calls a function. Without an event it only loads it.
func (t Trusting) Run(ctx context.Context, f *Function, event []byte, host quickjs.Host) (quickjs.Result, error) {
	if !f.Module && slices.Contains(t.Owners, f.Owner) {
		return t.Pool.Run(ctx, f, event, host)
	}
	return t.Process.Run(ctx, f, event, host)
}
