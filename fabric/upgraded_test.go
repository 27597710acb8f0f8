package fabric_test

import (
	"encoding/hex"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

var secondMember = member.Change{Kind: member.Join, Origin: 2, Name: "b", Address: "b:1"}

func TestUpgradedMembersAreKnownAfterARestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db := memory.New(memory.Options{})
		run := func(level uint32, work func(f *fabric.Fabric)) {
			f, err := fabric.Open(fabric.Config{Name: "f", DB: db, Env: env.Real(), Options: fabric.Options{Number: 1}, Feature: func() uint32 { return level }})
			noError(t, err)
			defer func() { noError(t, f.Close()) }()
			work(f)
			noError(t, env.Sleep(t.Context(), env.Real().Clock, time.Minute))
		}
		wantUpgraded := func(want bool, when string) func(*fabric.Fabric) {
			return func(f *fabric.Fabric) {
				if got := fabric.LastKnownLevel(f) == feature.Repairs; got != want {
					t.Errorf("%s: all members count as upgraded: %v", when, got)
				}
			}
		}
		wantStored := func(sample string) {
			if record, _, err := db.Get(layout.NewKeys(1).State(layout.StateUpgraded)); err != nil || hex.EncodeToString(record) != sample {
				t.Errorf("the level is stored as %x, want %s: %v", record, sample, err)
			}
		}
		run(feature.Repairs, func(f *fabric.Fabric) {
			noError(t, f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "a", Address: "a:1"}))
			noError(t, f.AppendMember(t.Context(), secondMember))
		})
		wantStored("0000000100000002" + strings.Repeat("00000000", 4))
		run(feature.Repairs-1, wantUpgraded(false, "after a downgrade"))
		wantStored("0000000100000002" + strings.Repeat("00000000", 3))
		run(0, wantUpgraded(false, "after a downgrade and a restart"))
		run(feature.Repairs, wantUpgraded(true, "after the upgrade"))
		run(0, func(f *fabric.Fabric) {
			wantUpgraded(true, "after the upgrade and a restart")(f)
			noError(t, f.AppendMember(t.Context(), member.Change{Kind: member.Join, Origin: 3, Name: "c", Address: "c:1"}))
		})
		run(0, wantUpgraded(false, "beside a member that was never heard"))
	})
}
