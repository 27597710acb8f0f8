package access

import "testing"

func TestRemovedRootKeyStaysRemoved(t *testing.T) {
	t.Parallel()
	ctx, f := t.Context(), system(t)
	start := func(key string, valid bool) *Access {
		t.Helper()
		a := open(t, f, nil)
		created, err := a.Bootstrap(ctx, Root{APIKey: key, NoPassword: true})
		if err != nil || (created.APIKey == key) != valid {
			t.Fatalf("start with %s: made %q, %v", key, created.APIKey, err)
		}
		if id, err := a.Authenticate(ctx, "apikey "+key, false); (err == nil) != valid || id.Admin() != valid {
			t.Fatalf("%s is %+v, %v; want valid: %v", key, id, err, valid)
		}
		return a
	}
	if err := start("t.root.first", true).DropKey(ctx, "t", "root"); err != nil {
		t.Fatal(err)
	}
	start("t.root.first", false)
	start("t.root.second", true)
	if _, err := start("t.root.first", false).Authenticate(ctx, "apikey t.root.second", false); err != nil {
		t.Errorf("the removed key displaced its successor: %v", err)
	}
	// A key that only the configuration replaced can be configured again.
	start("t.root.third", true)
	start("t.root.second", true)
}
