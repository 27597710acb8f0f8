package http

import "testing"

func TestOnlyRootUnlinksAUser(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	ann := w.user("ann")
	w.good(200, "PATCH", "/_api/user/ann", `{"displayName":"Ann"}`, ann...)
	if rec := w.quiet("PATCH", "/_api/user/ann", `{"unlink":true}`, ann...); rec.Code != 403 {
		t.Errorf("a user unlinks itself: %d %s", rec.Code, rec.Body)
	}
	w.good(200, "PATCH", "/_api/user/ann", `{"unlink":true}`)
}
