package sandbox_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/sandbox"
)

func TestOnlyTrustedOwnersRunInThisProcess(t *testing.T) {
	t.Parallel()
	pool := sandbox.NewCachedPool(quickjs.DefaultLimits())
	t.Cleanup(pool.Close)
	r := sandbox.HybridRunner{Process: newProcess(t), Pool: pool, Owners: []string{"own"}}
	for wantInstances, owner := range []string{"other", "own"} {
		f := jsFunction(owner, `export default e => e + 1`)
		f.Owner = owner
		if got, err := r.Run(t.Context(), f, []byte(`1`), host{}); err != nil || string(got.Value) != "2" || pool.IdleInstances() != wantInstances {
			t.Errorf("%s: %s, %v, with %d instances in this process; want 2, and %d", owner, got.Value, err, pool.IdleInstances(), wantInstances)
		}
	}
}
