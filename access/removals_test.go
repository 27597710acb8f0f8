package access

import (
	"errors"
	"strconv"
	"testing"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// partitionedReplica returns a second location with the state of a. The two exchange no writes until heal is called.
func partitionedReplica(t *testing.T, a *Access) *Access {
	t.Helper()
	f, err := fabric.Open(fabric.Config{Name: "_system", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	noError(t, err)
	t.Cleanup(func() { _ = f.Close() })
	noError(t, a.system.AppendMember(t.Context(), member.Change{Kind: member.Join, Origin: 2, Name: "tok", Address: "tok:1"}))
	s, err := a.system.OpenSnapshot(t.Context())
	noError(t, err)
	for i, last := 0, false; !last; i++ {
		var data []byte
		data, last, err = s.Chunk(i)
		noError(t, err)
		noError(t, f.InstallChunk(fabric.SnapshotMark{ID: s.ID(), Next: uint32(i)}, data, last, s.Vector(), 2))
	}
	noError(t, s.Close())
	return open(t, f, nil)
}

// heal gives each location the writes of the other.
func heal(t *testing.T, a, b *Access) {
	t.Helper()
	deliver(t, a, b)
	deliver(t, b, a)
}

// deliver gives the receiver the writes of the sender.
func deliver(t *testing.T, sender, receiver *Access) {
	t.Helper()
	from, to := sender.system, receiver.system
	origin, _ := from.Membership()
	for after := to.Seen().At(origin); after < from.Seen().At(origin); after = to.Seen().At(origin) {
		data, _, err := from.ReadLog(origin, after, 1<<20)
		noError(t, err)
		past, err := to.Past(origin, after)
		noError(t, err)
		batch, err := codec.DecodeBatch(data, past)
		noError(t, err)
		if refused, err := to.ApplyRemote(batch.Entries); err != nil || len(refused) > 0 {
			t.Fatal(refused, err)
		}
		noError(t, to.Await(t.Context(), to.Core().VisibleVector()))
	}
}

// changeLater repeats a change at b, with a new text each time, until it has a later timestamp than all writes of a.
func changeLater(t *testing.T, a, b *Access, change func(text string) error) {
	t.Helper()
	for i := 0; i == 0 || b.system.Seen().At(2) <= a.system.Seen().At(1); i++ {
		noError(t, change(strconv.Itoa(i)))
	}
}

// patchLater updates a user or key at b after all writes of a.
func patchLater(t *testing.T, a, b *Access, h Holder) {
	t.Helper()
	changeLater(t, a, b, func(n string) error {
		return b.SetAttributes(t.Context(), h, value.Object(field("n", value.String(n))))
	})
}

// A concurrent update at another location can bring back the record of a removed user or key. That record must not authenticate.
func TestRestoredCredentialsDoNotAuthenticate(t *testing.T) {
	t.Parallel()
	a, ctx := openWithUsers(t, "ann", "bob", "eve"), t.Context()
	for _, name := range []string{"ann", "bob"} {
		_, err := a.CreateKey(ctx, "t", name, name, "secret")
		noError(t, err)
	}
	b := partitionedReplica(t, a)
	noError(t, errors.Join(a.DropUser(ctx, "t", "ann"), a.DropUser(ctx, "t", "eve"), a.DropKey(ctx, "t", "bob"), a.DropKey(ctx, "t", "root")))
	keys := []string{"ann", "bob", "root"}
	for _, id := range keys {
		patchLater(t, a, b, Holder{Tenant: "t", Name: id, IsAPIKey: true})
	}
	password, no, yes := "pw", false, true
	_, err := b.ChangeUser(ctx, "t", "ann", UserChange{Password: &password})
	noError(t, err)
	for _, active := range []*bool{&no, &yes} {
		_, err := b.ChangeUser(ctx, "t", "eve", UserChange{Active: active})
		noError(t, err)
	}
	heal(t, a, b)
	_, err = a.Bootstrap(ctx, Root{APIKey: "t.root.secret"})
	noError(t, err)
	for _, at := range []*Access{a, b} {
		for _, login := range [][2]string{{"ann", "pw"}, {"eve", "pw"}, {"eve", ""}} {
			if _, _, err := at.Login(ctx, "t", login[0], "", login[1], false); !errors.Is(err, ErrUnauthorized) {
				t.Errorf("the removed user %q: %v", login, err)
			}
		}
		for _, id := range keys {
			if _, err := at.byKey("t." + id + ".secret"); !errors.Is(err, ErrUnauthorized) {
				t.Errorf("the removed key %s: %v", id, err)
			}
		}
		if err := errors.Join(at.DropUser(ctx, "t", "ann"), at.DropKey(ctx, "t", "bob")); !errors.Is(err, ErrUserNotFound) || !errors.Is(err, ErrKeyNotFound) {
			t.Errorf("second removals: %v", err)
		}
	}
}
