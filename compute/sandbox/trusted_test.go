package sandbox_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/sandbox"
)

func TestOnlyTrustedTenantsRunInThisProcess(t *testing.T) {
	t.Parallel()
	pool := sandbox.NewCachedPool(quickjs.DefaultLimits())
	t.Cleanup(pool.Close)
	r := sandbox.HybridRunner{Process: newProcess(t), Pool: pool, Tenants: []string{"own"}}
	for wantInstances, tenant := range []string{"other", "own"} {
		f := jsFunction(tenant, `export default e => e + 1`)
		f.Tenant = tenant
		if got, err := r.Run(t.Context(), f, []byte(`1`), host{}); err != nil || string(got.Value) != "2" || pool.IdleInstances() != wantInstances {
			t.Errorf("%s: %s, %v, with %d instances in this process; want 2, and %d", tenant, got.Value, err, pool.IdleInstances(), wantInstances)
		}
	}
}
