package node

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv"
)

// What an ended incarnation had committed and no other location has is committed again once this location has the fabric as a
// new incarnation. Until then each transaction lies in the store under
//
//	'n' 's' ID 0 ORIGIN (4 bytes) TIME (8 bytes)    INCARNATION (8 bytes) RECORD
//
// where the incarnation is the time at which the origin joined, and the record that of fabric.EachUnsent. It goes when the
// transaction is in the fabric, or among the conflicts.

const (
	recommitRetry   = time.Second
	recommitTimeout = 30 * time.Second // of one transaction
	unsentBatch     = 4 << 20          // bytes that are written to the store at once
)

func unsentOf(id string) []byte { return append(append(append([]byte(nil), unsentSpace...), id...), 0) }

// keepUnsent keeps the transactions of this incarnation after a time. The salvage file has them as well, so a failure is logged
// and does not stop the location from joining again.
func (h *hosted) keepUnsent(after clock.Time) {
	if h.departure.sent.Load() {
		return
	}
	status := h.fabric.Status()
	was, _ := status.Members.ByOrigin(status.Self)
	db := h.node.db
	batch, size := db.NewBatch(), 0
	err := fabric.EachUnsent(h.fabric, after, func(stamp clock.Stamp, record []byte) error {
		key := binary.BigEndian.AppendUint32(unsentOf(h.reg.ID), uint32(stamp.Origin))
		value := binary.BigEndian.AppendUint64(make([]byte, 0, 8+len(record)), uint64(was.Incarnation))
		batch.Set(binary.BigEndian.AppendUint64(key, uint64(stamp.Time)), append(value, record...))
		if size += len(record); size < unsentBatch {
			return nil
		}
		full := batch
		batch, size = db.NewBatch(), 0
		return h.node.registry.apply(full)
	})
	if err = errors.Join(err, h.node.registry.apply(batch)); err != nil {
		h.node.log.Error("what others may not have cannot be committed again by itself: write it again from the salvage file", "fabric", h.reg.ID, "error", err)
	}
}

// commitAgain commits what earlier incarnations had kept, in their order. It waits while the fabric takes no writes.
func (h *hosted) commitAgain() {
	h.again.Lock()
	defer h.again.Unlock()
	n, ctx := h.node, h.lasts
	again := fabric.Recommit{Fabric: h.fabric, Own: systemsOwn}
	count := map[fabric.Recommitted]int{}
	said := ""
	for ctx.Err() == nil {
		key, value, err := firstUnsent(n.db, h.reg.ID)
		if err != nil || key == nil {
			h.committedAgain(count, err)
			return
		}
		fate, ended, err := h.entryAgain(ctx, &again, key, value)
		if err == nil && !ended {
			return // this incarnation goes on, and sends its log itself
		}
		if err == nil {
			count[fate]++
			batch := n.db.NewBatch()
			batch.Delete(key)
			err = n.registry.apply(batch)
		}
		if err == nil {
			continue
		}
		if text := err.Error(); text != said && ctx.Err() == nil {
			n.log.Info("waiting to commit again what this location had written before", "fabric", h.reg.ID, "for", text)
			said = text
		}
		_ = env.Sleep(ctx, n.env.Clock, recommitRetry)
	}
}

// entryAgain does one transaction. ended is false when its incarnation is still the present one.
func (h *hosted) entryAgain(ctx context.Context, again *fabric.Recommit, key, value []byte) (fate fabric.Recommitted, ended bool, err error) {
	stamp, joined, record, err := unsentIn(key, value)
	if err != nil {
		return fate, true, err
	}
	if err := h.awaitReady(ctx); err != nil {
		return fate, true, err
	}
	status := h.fabric.Status()
	switch was, known := status.Members.ByOrigin(stamp.Origin); {
	case status.Self == 0 || h.rejoining.Load():
		return fate, true, errors.New("the fabric is being copied to this location")
	case stamp.Origin == status.Self && was.Incarnation == joined:
		return fate, false, nil
	case !known || was.Incarnation != joined:
		return fabric.Needless, true, nil // the fabric was dropped, and this is another one of its name
	}
	if err := h.fabric.WritesRefused(); err != nil {
		return fate, true, err // also for one that would only be listed among the conflicts: the fabric may be about to leave
	}
	ctx, cancel := context.WithTimeout(ctx, recommitTimeout)
	defer cancel()
	fate, err = again.Entry(ctx, stamp, record)
	return fate, true, err
}

func unsentIn(key, value []byte) (stamp clock.Stamp, joined clock.Time, record []byte, err error) {
	if len(key) < 12 || len(value) < 8 {
		return stamp, 0, nil, fmt.Errorf("unsent transaction %x: %w", key, kv.ErrCorrupt)
	}
	tail := key[len(key)-12:]
	stamp = clock.Stamp{Origin: clock.Origin(binary.BigEndian.Uint32(tail)), Time: clock.Time(binary.BigEndian.Uint64(tail[4:]))}
	return stamp, clock.Time(binary.BigEndian.Uint64(value)), value[8:], nil
}

// firstUnsent gives the oldest transaction that is kept of a fabric, nil when there is none.
func firstUnsent(db kv.DB, id string) (key, value []byte, err error) {
	space := unsentOf(id)
	end := append([]byte(nil), space...)
	end[len(end)-1] = 1
	it, err := db.Scan(space, end)
	if err != nil {
		return nil, nil, err
	}
	if it.Next() {
		key, value = append([]byte(nil), it.Key()...), append([]byte(nil), it.Value()...)
	}
	return key, value, it.Close()
}

// committedAgain tells the operator what came of it.
func (h *hosted) committedAgain(count map[fabric.Recommitted]int, err error) {
	n := h.node
	if err != nil {
		n.log.Error("what this location had written before cannot be read: write it again from the salvage file", "fabric", h.reg.ID, "error", err)
	}
	done, listed := count[fabric.Again], count[fabric.Listed]
	if done+listed == 0 {
		return
	}
	n.log.Info("transactions that only an ended incarnation of this location had", "fabric", h.reg.ID, "committed again", done, "among the conflicts", listed)
	title, tenant := h.titled()
	level := api.EventInfo
	if listed > 0 {
		level = api.EventWarn
	}
	n.note(level, "salvage", tenant, "of what only this location had of %s, %s committed again and %d refused: the conflicts at this location have those",
		title, counted(int64(done), "transaction"), listed)
}

// systemsOwn says which collections are the system's own: what an ended incarnation noted there holds no more, and rights of users
// are not given by a location that was shut out.
func systemsOwn(collection string) bool {
	switch collection {
	case locationsCollection, fabricsCollection, "_schema", "_schema_local", fabric.OwnersCollection:
		return true
	}
	return access.Reserved(collection)
}
