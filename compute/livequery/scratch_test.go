package livequery

import "testing"

// A tenant gets at most half of the circuits (incremental queries) that other tenants leave free.
func TestATenantLeavesCircuitsForOthers(t *testing.T) {
	t.Parallel()
	var q quota
	for i, tenant := range []string{"a", "b", "c"} {
		admitted := 0
		for q.admit(tenant) {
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
	var q quota
	if !q.admit("a") || !q.admit("b") || !q.grow("a", 50, limit) || !q.grow("b", 25, limit) {
		t.Fatal("a tenant does not get its share")
	}
	if q.grow("a", 1, limit) {
		t.Error("a tenant gets more than its share")
	}
	if q.release("a", 51); !q.grow("b", 25, limit) || len(q.tenants) != 1 {
		t.Errorf("a closed circuit still counts: %+v", q.tenants)
	}
}
