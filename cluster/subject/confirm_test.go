package subject

import (
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/region"
)

func TestOlderConfirmationCountsOnlyWithoutPipelines(t *testing.T) {
	t.Parallel()
	for _, pipelines := range []bool{false, true} {
		withFixture(t, func(w *fixture) {
			if pipelines {
				w.check(reserved.Ensure(w.Context(), w.eu.Fabric, reserved.Partitions))
			}
			defer w.start()()
			w.erase("eu:ana", false) // waits for the history
			w.check(w.eu.Fabric.AppendMember(w.Context(), member.Change{Kind: member.Join, Origin: 2, Name: "old"}))
			confirmation := reserved.Confirmations + " " + confirmationKey(region.RecordKey("eu:ana"), 2)
			w.check(w.eu.write(confirmation + ` {"round":1,"at":9}`))
			r := w.erase("eu:ana", true)
			if r.Complete == pipelines || slices.Contains(r.Regions[0].Waiting, "old") != pipelines {
				w.Fatalf("pipelines %t: %+v", pipelines, r)
			}
			if !pipelines {
				return
			}
			w.check(w.eu.write(confirmation + ` {"round":0,"stateRound":1,"clearedRound":1,"removedMachines":["b"]}`))
			if r := w.erase("eu:ana", true); !r.Complete || strings.Join(r.Regions[0].RemovedMachines, " ") != "old/b" {
				w.Fatalf("after the upgrade: %+v", r)
			}
		})
	}
}

// The mark of a purge says where to cut the log. That of an older version may precede the erasure from pipelines.
func TestOlderPurgeMarkIsRenewedForPipelines(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		w.check(reserved.Ensure(w.Context(), w.eu.Fabric, reserved.Partitions))
		stop := w.start()
		w.erase("eu:ana", false)
		stop()
		hash := region.RecordKey("eu:ana")
		for final, wantDone := range map[byte]int{1: 0, 2: 1} {
			// Version 1, origin 1, snapshot epoch 0, final, the year 1970, changelog record 1.
			mark := codec.AppendVector(append(codec.AppendUint32([]byte{1}, 1), 0, 0, 0, 0, final, 0, 1), w.eu.Fabric.Core().Stable())
			_, err := w.eu.Fabric.Commit(w.Context(), fabric.Transaction{Records: []fabric.RecordWrite{{Key: "\x01purge/" + hash, Data: mark}}})
			w.check(err)
			pass := fabric.Erasure{Subjects: []string{hash}}.Purge()
			if w.check(pass.Run(w.Context(), w.eu.Fabric)); len(pass.Done) != wantDone {
				w.Errorf("final %d: done %v, waits for %q", final, pass.Done, pass.WaitsFor)
			}
		}
	})
}

func TestErasureOfAnOlderVersionIsRepeatedForPipelines(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		latest := w.moveThrough(nil, true)
		w.check(reserved.Ensure(w.Context(), w.eu.Fabric, reserved.Partitions))
		defer w.start()()
		before := w.erase(latest, true)
		w.check(w.eu.commit(w.Context(), func(s *State) (*fabric.Transaction, error) {
			r, err := s.record(region.RecordKey("eu:ana"))
			r.StateRound = 0
			return r.transaction(), err
		}))
		if r := w.erase(latest, false); !before.Complete || r.Complete {
			w.Fatalf("%+v, then %+v", before, r)
		}
		if r := w.erase(latest, true); !r.Complete {
			w.Fatalf("%+v", r)
		}
	})
}

func TestReceiptWaitsForTheLastStep(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		stop := w.start()
		w.erase("eu:ana", true)
		stop()
		hash := region.RecordKey("eu:ana")
		w.check(w.eu.write(reserved.Subjects + " " + hash + ` {"now":false}`))
		if r := w.erase("eu:ana", true); !r.Complete || !strings.Contains(w.eu.dump(true), `"detached":true`) {
			w.Fatalf("adding now to a finished erasure: %+v", r)
		}
		w.check(w.eu.write(reserved.Confirmations + " " + activePrefix + hash + ` {"detached":false}`))
		if r := w.erase("eu:ana", true); r.Complete || r.Regions[0].Problem == "" {
			w.Fatalf("before the references have ended: %+v", r)
		}
	})
}
