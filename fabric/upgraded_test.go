package fabric_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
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
		want := func(merges bool, when string) func(*fabric.Fabric) {
			return func(f *fabric.Fabric) {
				if f.MergesDefinitions() != merges {
					t.Errorf("%s: definitions merge: %v", when, !merges)
				}
			}
		}
		run(feature.Current, func(f *fabric.Fabric) {
			noError(t, f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "a", Address: "a:1"}))
			noError(t, f.AppendMember(t.Context(), secondMember))
			_, err := f.CreateCollection(t.Context(), streamSpec("s", false), nil)
			noError(t, err)
		})
		run(0, func(f *fabric.Fabric) {
			noError(t, f.Streams().Alter(t.Context(), "s", fabric.StreamChange{Compact: new(true)}))
			if s, _ := f.Collection("s"); !s.HasParts {
				t.Error("after a restart in a partition, the settings of a stream are written whole")
			}
		})
		run(feature.MergedDefinitions-1, want(false, "after a downgrade"))
		run(0, want(false, "after a downgrade and a restart"))
		run(feature.Current, want(true, "after the upgrade"))
		run(0, func(f *fabric.Fabric) {
			want(true, "after the upgrade and a restart")(f)
			noError(t, f.AppendMember(t.Context(), member.Change{Kind: member.Join, Origin: 3, Name: "c", Address: "c:1"}))
		})
		run(0, want(false, "beside a member that was never heard"))
	})
}
