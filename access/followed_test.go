package access

import (
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/fabrictest"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// A follower machine, which has a read-only view of the system fabric, authenticates callers and sees the changes that the owner commits.
func TestFollowedSystemFabric(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, store := t.Context(), &fabrictest.Store{DB: memory.New(memory.Options{})}
	cfg := fabric.Config{Name: "_system", DB: store, Env: env.Real(), Options: fabric.Options{Number: 1}}
	followed, err := store.Followers.Open(cfg)
	check(err)
	running, err := fabric.Open(cfg)
	check(err)
	t.Cleanup(func() { check(errors.Join(followed.Close(), running.Close())) })
	owner, follower := open(t, running, nil), open(t, followed, nil)
	check(running.Create(ctx, member.Change{Kind: member.Create, Origin: 1, Fabric: "s", Name: "fra"}))
	root, err := owner.Bootstrap(ctx, Root{})
	check(err)

	key, err := owner.CreateKey(ctx, AdminTenant, RootUser, "second", "")
	check(err)
	id, err := follower.Authenticate(ctx, "ApiKey "+key, false)
	check(err)
	_, err = follower.Rights(id, "_system")
	check(err)
	ticket, err := follower.IssueTicket(ctx, "ApiKey "+key, false, "test")
	check(err)
	_, _, err = owner.Redeem(ticket)
	check(err)
	check(owner.DropKey(ctx, AdminTenant, "second"))
	if _, err := follower.Authenticate(ctx, "ApiKey "+key, false); !errors.Is(err, ErrUnauthorized) {
		t.Errorf("a dropped key: %v", err)
	}

	version := PlansOf(follower).Version()
	check(PlansOf(owner).Set(ctx, Plan{"team", map[string]int64{"streams": 7}}))
	if PlansOf(follower).Version() == version {
		t.Error("a new plan did not change the version")
	}

	token, _, err := follower.Login(ctx, AdminTenant, RootUser, "", root.Password, false)
	check(err)
	_, err = follower.Authenticate(ctx, "Bearer "+token, false)
	check(err)
	check(followed.Close())
	if _, err := follower.Authenticate(ctx, "Bearer "+token, false); err == nil {
		t.Error("cached credentials are accepted after the followed fabric was closed")
	}
}
