package query

import (
	"cmp"
	"context"
	"sync"

	"github.com/selvedge-db/selvedge/internal/scope/call"
)

// Broadcast makes one call in several regions at once, and returns the first of their errors.
func Broadcast(ctx context.Context, directory call.Transport, regions []call.Ref, method string, body []byte) error {
	errs := make([]error, len(regions))
	var calls sync.WaitGroup
	for i, ref := range regions {
		calls.Go(func() { _, errs[i] = directory.CallAt(ctx, "", ref, method, body) })
	}
	calls.Wait()
	return cmp.Or(errs...)
}
