package livequery

import "testing"

func TestATenantLeavesCircuitsForOthers(t *testing.T) {
	t.Parallel()
	var r room
	for i, tenant := range []string{"a", "b", "c"} {
		admitted := 0
		for r.admit(tenant) {
			admitted++
		}
		if want := maxCircuits >> (i + 1); admitted != want {
			t.Errorf("%s gets %d circuits, want %d", tenant, admitted, want)
		}
	}
}

func TestATenantLeavesBytesForOthers(t *testing.T) {
	t.Parallel()
	const limit = 100
	var r room
	if !r.admit("a") || !r.admit("b") || !r.grow("a", 50, limit) || !r.grow("b", 25, limit) {
		t.Fatal("a tenant does not get its share")
	}
	if r.grow("a", 1, limit) {
		t.Error("a tenant gets more than its share")
	}
	if r.leave("a", 51); !r.grow("b", 25, limit) || len(r.tenants) != 1 {
		t.Errorf("a closed circuit still counts: %+v", r.tenants)
	}
}
