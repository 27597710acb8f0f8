package api

import "testing"

func TestCachedRouteKeepsKeysOutOfLogs(t *testing.T) {
	t.Parallel()
	to, r := &Elsewhere{Place: InRegion}, &Request{Call: new(Call)}
	to.Member.Region = "eu"
	route, scopes := &CachedRoute{to: to}, &Scopes{service: new(Service)}
	if route.Follow(r) != to || !scopes.NeedsRedaction(r, "", "") {
		t.Error("the log of the outsider would show the key")
	}
}
