package membership

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/store/kv"
)

// A location that is evicted from a fabric during a network partition may have committed transactions that no other location has. To
// rejoin, it must replace its copy of the fabric, and becomes a new replica: a new incarnation. This file carries those transactions
// across the gap. SaveUnsent stores them outside the copy before that is deleted. After the rejoin, CommitAgain passes them to
// fabric.Recommit, which commits each on the current data or records it as a conflict. A restore also begins a new incarnation.
//
// The key and value of a saved transaction are
//
//	'n' 's' ID 0 ORIGIN (4 bytes) TIME (8 bytes)    JOINED (8 bytes) RECORD
//
// ID is the fabric's id, ORIGIN the old replica's id, and TIME the commit timestamp. JOINED is when that replica joined, and RECORD is
// the log record from fabric.EachUnsent. The key is deleted once the transaction has been handled.

const (
	recommitRetryInterval = time.Second
	recommitTimeout       = 30 * time.Second // per transaction
	unsentBatchBytes      = 4 << 20          // bytes per write to the store
)

// SaveUnsent saves the transactions that this replica committed after the given time. They are also exported for the operator, to the
// "salvage file", so a failure is only logged and does not stop the rejoin.
func (h *Replica) SaveUnsent(after clock.Time) {
	if h.departure.sent.Load() { // after a graceful leave, the other members have everything
		return
	}
	status := h.fabric.Status()
	incarnation, _ := status.Members.ByOrigin(status.Self)
	db := h.service.Registry.DB
	batch, size := db.NewBatch(), 0
	err := h.fabric.EachUnsent(after, func(stamp clock.Stamp, record []byte) error {
		key := registry.UnsentBy(h.reg.ID, stamp.Origin)
		value := binary.BigEndian.AppendUint64(make([]byte, 0, 8+len(record)), uint64(incarnation.Incarnation))
		batch.Set(binary.BigEndian.AppendUint64(key, uint64(stamp.Time)), append(value, record...))
		if size += len(record); size < unsentBatchBytes {
			return nil
		}
		full := batch
		batch, size = db.NewBatch(), 0
		return h.service.Registry.Apply(full)
	})
	if err = errors.Join(err, h.service.Registry.Apply(batch)); err != nil {
		h.service.Log.Error("unreplicated writes could not be saved for replay: write them again from the salvage file", "fabric", h.reg.ID, "error", err)
	}
}

// CommitAgain commits the stored transactions of earlier incarnations in order, until none is left or the fabric is closed. It waits
// while the fabric refuses writes. Only one call runs at a time.
func (h *Replica) CommitAgain() {
	h.again.Lock()
	defer h.again.Unlock()
	s, ctx := h.service, h.Lasts() // ctx ends when the fabric is closed
	recommit := fabric.Recommit{Fabric: h.fabric, IsSystemCollection: skipsRecommit, IsHidden: reserved.Hidden, EnsureCollection: reserved.Ensure,
		OnRecreated: scope.NoteRecreated,
		BeforeMessages: func(ctx context.Context, f *fabric.Fabric, stream *fabric.Collection) error {
			return pipelinerunner.NoteRecommit(ctx, f, stream, s.AgreedClock.WallMs()+recommitTimeout.Milliseconds())
		}}
	count, readers := map[fabric.RecommitOutcome]int{}, readerCache{}
	reportUnchecked := h.uncheckedReporter()
	lastError := ""
	for ctx.Err() == nil {
		key, value, err := registry.FirstUnsent(s.Registry.DB, h.reg.ID)
		if err != nil && (ctx.Err() != nil || s.Process.IsDeposed()) {
			return // the next owner can read them
		}
		// Nothing more can be committed, so report the results.
		if err != nil || key == nil {
			h.reportRecommitted(count, err)
			h.reportOrphans(ctx, readers)
			// A region stores personal data that only certain locations may hold. While this location was away, a person (data subject)
			// may have been erased or moved to another region. The replay has dropped their writes, and erased data must now leave the disk.
			h.PurgeMissedErasures()
			if title, tenant := h.Titled(); recommit.Dropped > 0 {
				s.Note(local.Warn, "salvage", tenant, "unreplicated writes to %s: %s dropped, because their data subjects have moved or were erased",
					title, FormatCount(int64(recommit.Dropped), "write"))
			}
			return
		}
		outcome, incarnationEnded, err := h.recommitEntry(ctx, &recommit, readers, reportUnchecked, key, value)
		if err == nil && !incarnationEnded {
			return // the copy was not replaced, so ordinary replication sends these transactions
		}
		if err == nil {
			count[outcome]++
			batch := s.Registry.DB.NewBatch()
			batch.Delete(key)
			err = s.Registry.Apply(batch)
		}
		if err == nil {
			continue
		}
		if text := err.Error(); text != lastError && ctx.Err() == nil {
			s.Log.Info("waiting to recommit this location's unreplicated transactions", "fabric", h.reg.ID, "for", text)
			lastError = text
		}
		_ = env.Sleep(ctx, s.Env.Clock, recommitRetryInterval)
	}
}

// IsRecommitPending reports whether CommitAgain has work left. It leaves the stored transactions of the current incarnation alone.
func (h *Replica) IsRecommitPending() (bool, error) {
	key, value, err := registry.FirstUnsent(h.service.Registry.DB, h.reg.ID)
	if err != nil || key == nil {
		return false, err
	}
	stamp, _, _, err := decodeUnsent(key, value)
	self, _ := h.fabric.Membership()
	return stamp.Origin != self, err
}

// recommitEntry handles one transaction. ended is false if its incarnation is still the current one. A failed check for orphans goes to
// reportUnchecked, because one damaged reader must not stop the replay and the purge that follows it.
func (h *Replica) recommitEntry(ctx context.Context, recommit *fabric.Recommit, readers readerCache, reportUnchecked func(error),
	key, value []byte) (outcome fabric.RecommitOutcome, ended bool, err error) {
	stamp, joinTime, record, err := decodeUnsent(key, value)
	if err != nil {
		return outcome, true, err
	}
	if err := h.AwaitReady(ctx); err != nil {
		return outcome, true, err
	}
	status := h.fabric.Status()
	switch writer, known := status.Members.ByOrigin(stamp.Origin); {
	case status.Self == 0 || h.rejoining.Load():
		return outcome, true, errors.New("the fabric is being copied to this location")
	case stamp.Origin == status.Self && writer.Incarnation == joinTime:
		return outcome, false, nil
	case !known || writer.Incarnation != joinTime:
		return fabric.RecommitSkipped, true, nil // the fabric was dropped and recreated under the same name
	}
	if err := h.fabric.WritesRefused(); err != nil {
		return outcome, true, err // do not even record a conflict: this location may be about to give up its copy
	}
	if status.Members.StateOf(stamp.Origin) != member.Closed {
		return outcome, true, fmt.Errorf("incarnation %s has not ended yet", stamp.Origin)
	}
	batches, err := h.discardedBatches(readers, stamp, record)
	if err != nil && ctx.Err() == nil {
		reportUnchecked(err)
	}
	if outcome, err = h.replay(ctx, recommit, status.Members, stamp, record); err != nil {
		return outcome, true, err
	}
	if err = h.noteOrphans(ctx, stamp, batches); err != nil && ctx.Err() == nil {
		reportUnchecked(err)
		err = nil
	}
	return outcome, true, err
}

// replay commits a transaction of an ended incarnation again, unless another location redoes its work.
func (h *Replica) replay(ctx context.Context, recommit *fabric.Recommit, members member.Table, stamp clock.Stamp, record []byte) (fabric.RecommitOutcome, error) {
	if redone, err := functions.IsRedone(members, stamp, record); redone || err != nil {
		return fabric.RecommitSkipped, err
	}
	ctx, cancel := context.WithTimeout(ctx, recommitTimeout)
	defer cancel()
	outcome, err := recommit.ReplayEntry(ctx, stamp, record)
	if err == nil {
		err = h.replayWithdrawals(ctx, stamp, record, outcome)
	}
	return outcome, err
}

func decodeUnsent(key, value []byte) (stamp clock.Stamp, joinTime clock.Time, record []byte, err error) {
	if len(key) < 12 || len(value) < 8 {
		return stamp, 0, nil, fmt.Errorf("unsent transaction %x: %w", key, kv.ErrCorrupt)
	}
	tail := key[len(key)-12:]
	stamp = clock.Stamp{Origin: clock.Origin(binary.BigEndian.Uint32(tail)), Time: clock.Time(binary.BigEndian.Uint64(tail[4:]))}
	return stamp, clock.Time(binary.BigEndian.Uint64(value)), value[8:], nil
}

// reportRecommitted tells the operator the outcome.
func (h *Replica) reportRecommitted(count map[fabric.RecommitOutcome]int, err error) {
	s := h.service
	if err != nil {
		s.Log.Error("this location's unreplicated transactions cannot be read: write them again from the salvage file", "fabric", h.reg.ID, "error", err)
	}
	committed, refused := count[fabric.RecommitDone], count[fabric.RecommitRefused]
	if committed+refused == 0 {
		return
	}
	s.Log.Info("transactions that only an ended incarnation of this location had", "fabric", h.reg.ID, "committed again", committed, "among the conflicts", refused)
	title, tenant := h.Titled()
	level := local.Info
	if refused > 0 {
		level = local.Warn
	}
	s.Note(level, "salvage", tenant, "unreplicated writes to %s: %s committed again and %d refused; see the conflicts at this location",
		title, FormatCount(int64(committed), "transaction"), refused)
}

// skipsRecommit reports whether writes to a collection are not committed again. The
// bookkeeping of an ended incarnation is obsolete, and an evicted location must not grant
// permissions to users and API keys; see replayWithdrawals.
func skipsRecommit(collection string) bool {
	switch collection {
	case directory.LocationsCollection, directory.FabricsCollection, reserved.Schema, reserved.LocalSchema,
		reserved.Owners,                            // which location may write a single-writer document, or use a unique value
		reserved.LateWrites,                        // a write that is committed again during a deploy gets a new marker
		reserved.UniqueValues, reserved.References, // a write that is committed again asks the other scopes again
		reserved.Devices, reserved.Takeovers, // Recommit writes the records of queued entries itself
		reserved.Subjects, reserved.Confirmations: // the progress of erasing or moving a person's data
		return true
	// The files of a hosted web site. A deploy is several transactions, and its removals without the final switch to the new files would
	// destroy the current site.
	case reserved.Site:
		return true
	}
	return access.Reserved(collection)
}
