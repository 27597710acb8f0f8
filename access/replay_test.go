package access

import (
	"errors"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

func TestReplayedLevelsOnlyNarrow(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		holder, fabric, resource string
		level                    Level
		want                     bool
	}{
		{`{}`, "shop", "stream/s", WriteOnly, true},
		{`{}`, "shop", "database", ReadOnly, true},
		{`{}`, "*", "collection/c", ReadOnly, true},
		{`{"roles":{}}`, "shop", "collection/c", ReadOnly, false},
		{`{"grants":{"shop":{"database":"ro"}}}`, "shop", "stream/s", WriteOnly, false},
		{`{"grants":{"shop":{"collection/*":"none"}}}`, "shop", "stream/s", ReadOnly, false},
		{`{"grants":{"*":{"collection/*":"none"}}}`, "shop", "database", ReadOnly, false},
		{`{"grants":{"*":{"collection/*":"none"}}}`, "*", "collection/c", ReadOnly, false},
	} {
		v := version{path: value.Path{grantsMember, c.fabric, c.resource}, value: value.String(string(c.level))}
		if got := narrowsInheritedLevel(value.Lazy([]byte(c.holder)), v); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestReplayedRotationKeepsRootsAccess(t *testing.T) {
	t.Parallel()
	const first, second = "t.first.secret", "t.second.secret"
	ctx := t.Context()
	for _, order := range []string{"create, remove", "remove, create", "revoked here"} {
		a := open(t, system(t), nil)
		_, err := a.Bootstrap(ctx, Root{APIKey: first, NoPassword: true})
		noError(t, err)
		old, err := a.findKey("t", "first")
		noError(t, err)
		hash, err := a.hasher.hash(ctx, "pw")
		noError(t, err)
		noError(t, a.ReplayWithdrawals(ctx, 2, usersCollection, "t:root", value.Object(field("hash", value.String(hash)))))
		created, _ := a.keyWrite(fabric.Insert, "t", RootUser, "second", "secret")
		steps := []fabric.Write{created, {Key: "t:first", Document: value.Object(field(removalMarker, value.String(old.creation())))}}
		var want error
		switch order {
		case "remove, create":
			slices.Reverse(steps)
		case "revoked here":
			noError(t, a.DropKey(ctx, "t", "first"))
			want = ErrUnauthorized
		}
		for _, w := range slices.Repeat(steps, 2) {
			noError(t, a.ReplayWithdrawals(ctx, 2, keysCollection, w.Key, w.Document))
		}
		_, errFirst := a.byKey(first)
		if _, err := a.byKey(second); errFirst == nil || !errors.Is(err, want) {
			t.Errorf("%s: the old key gets %v, the new one %v", order, errFirst, err)
		}
		expectLogin(t, "t", RootUser, "pw", want, a)
	}
}
