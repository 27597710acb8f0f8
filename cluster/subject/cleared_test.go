package subject

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/region"
)

func TestPurgeWaitsForThePipelinesOfAllMembers(t *testing.T) {
	t.Parallel()
	for _, report := range []string{`{"round":0,"at":0,"clearedRound":1}`, `{"round":0,"at":9,"stateRound":1,"clearedRound":1}`} {
		withFixture(t, func(w *fixture) {
			var cleared atomic.Bool
			w.eu.cleared = func(hashes []string) ([]string, error) {
				if !cleared.Load() {
					return nil, nil
				}
				return hashes, nil
			}
			w.check(reserved.Ensure(w.Context(), w.eu.Fabric, reserved.Partitions))
			defer w.start()()
			w.erase("eu:ana", false) // waits for the history
			w.check(w.eu.Fabric.AppendMember(w.Context(), member.Change{Kind: member.Join, Origin: 2, Name: "lon"}))
			if w.erase("eu:ana", true); strings.Contains(w.eu.dump(true), "clearedRound") {
				w.Fatal("the member has reported before the subject has left its pipelines")
			}
			cleared.Store(true)
			other := reserved.Confirmations + " " + confirmationKey(region.RecordKey("eu:ana"), 2) + " "
			w.check(w.eu.write(other + `{"clearedRound":7}`))
			if p := w.erase("eu:ana", true).Regions[0]; len(p.Confirmations) > 0 || !strings.Contains(p.Problem, "pipelines at lon") {
				w.Fatalf("before the other member's report of this round: %+v", p)
			}
			w.check(w.eu.write(other + report))
			r := w.erase("eu:ana", true)
			if p := r.Regions[0]; len(p.Confirmations) == 0 || p.Confirmations[0].Location != "eu1" || r.Complete != strings.Contains(report, "stateRound") {
				w.Fatalf("after %s: %+v", report, r)
			}
		})
	}
}

func TestPurgeWithPipelinesWaitsForTheUpgradeOfAllMembers(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		w.check(w.eu.Fabric.Close())
		w.eu.level = func() uint32 { return feature.Repairs - 1 }
		w.eu.cleared = func(hashes []string) ([]string, error) { return hashes, nil }
		w.eu.open()
		w.check(reserved.Ensure(w.Context(), w.eu.Fabric, reserved.Partitions))
		defer w.start()()
		w.erase("eu:ana", false) // waits for the history
		w.check(w.eu.Fabric.AppendMember(w.Context(), member.Change{Kind: member.Join, Origin: 2, Name: "lon"}))
		confirm := func(by clock.Origin, text string) {
			w.check(w.eu.write(reserved.Confirmations + " " + confirmationKey(region.RecordKey("eu:ana"), by) + " " + text))
		}
		const older = `{"round":0,"at":9,"stateRound":1}`
		confirm(1, older) // from before this member's own upgrade
		confirm(2, older)
		if r := w.erase("eu:ana", true); r.Complete || len(r.Regions[0].Confirmations) > 0 || !strings.Contains(r.Regions[0].Problem, "finish the upgrade") {
			w.Fatalf("beside an older member: %+v", r)
		}
		confirm(2, `{"round":0,"at":9,"stateRound":1,"clearedRound":1}`)
		if r := w.erase("eu:ana", true); !r.Complete || r.Regions[0].Confirmations[0].AtMs == 9 {
			w.Fatalf("after its upgrade: %+v", r)
		}
	})
}
