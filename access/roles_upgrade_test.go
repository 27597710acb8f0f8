package access

import "testing"

// An installation created by a version without roles has no collection for them.
func TestFirstRoleCreatesItsCollection(t *testing.T) {
	t.Parallel()
	a := open(t, system(t), nil)
	if err := a.SetRole(t.Context(), "t", "shop", Role{"clerk", object(t, `{"collections":{"orders":["read"]}}`)}); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Role("t", "shop", "clerk"); err != nil {
		t.Error(err)
	}
}
