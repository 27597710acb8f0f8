package fabric_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// After a restart, the owner of single-writer documents must confirm that it is still a member. That must work when the only
// other member takes 1.5 s to answer.
func TestMembershipIsConfirmedOverASlowLink(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := fabric.Config{Name: "test", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}}
		cfg.Fresh = func(ctx context.Context) ([]string, error) {
			if err := env.Sleep(ctx, cfg.Env.Clock, 1500*time.Millisecond); err != nil {
				return []string{"syd"}, err
			}
			return nil, nil
		}
		f, err := fabric.Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		promises := strongPromises(schema.HomeDocument)
		promises.Owner = 1
		created := f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "test", Name: "fra", Address: "fra:1"})
		joined := f.AppendMember(t.Context(), member.Change{Kind: member.Join, Origin: f.Core().Members().NextOrigin(), Name: "syd", Address: "syd:1"})
		_, err = f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "c", Type: 2, Extra: map[string]string{schema.ExtraPromises: promises.Text()}}, nil)
		if err := errors.Join(created, joined, err, f.Close()); err != nil {
			t.Fatal(err)
		}
		if f, err = fabric.Open(cfg); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if err := errors.Join(f.Promises().AwaitMembership(t.Context(), nil), f.Close()); err != nil || time.Since(began) < 1500*time.Millisecond {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}
