package node

import (
	"bytes"
	"encoding/json"
	"iter"
	"strings"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/datafolder"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/node/backup"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// A continuous backup is a snapshot plus a log of later writes, which the shipper uploads. At shutdown the shipper leaves a handoff: a
// record of where it stopped. The next shipper may continue from there only with proof that the store was not written in between.
// Without a handoff it tries the journal (backupjournal.go).
//
// The proof cannot rely on writers to invalidate the handoff, because an older version would not do so. A location of one machine
// therefore compares the store's files, and a location of several machines watches its Raft log.

const maxHandoffBytes = 64 << 10

// storeFingerprint changes whenever a store is opened for writing, because that begins a new write-ahead log.
type storeFingerprint struct {
	NewestLog string `json:"newestLog"`
	Clean     string `json:"clean"` // the content of pebble.CleanFile, empty unless the store is closed
}

type savedHandoff struct {
	backup.Handoff
	Fingerprint storeFingerprint `json:"fingerprint"`
}

// handoffFolder keeps the handoff of a single machine. After a read error the handoff is not used.
type handoffFolder struct {
	fs  disk.FS
	dir string
}

func (f handoffFolder) fingerprint() storeFingerprint {
	names, _ := f.fs.List(f.dir)
	newest := ""
	for _, name := range names {
		if strings.TrimLeft(name, "0123456789") == ".log" && (len(name) > len(newest) || len(name) == len(newest) && name > newest) {
			newest = name
		}
	}
	clean, _ := disk.ReadFile(f.fs, f.fs.PathJoin(f.dir, pebble.CleanFile), maxHandoffBytes)
	return storeFingerprint{newest, string(clean)}
}

// save writes the handoff after the store is closed. lastLog is the newest write-ahead log before the close. A newer log means that
// another process has opened the store, and save then writes nothing.
func (f handoffFolder) save(h backup.Handoff, lastLog string) error {
	closed := f.fingerprint()
	if closed.Clean == "" || lastLog == "" || closed.NewestLog != lastLog {
		return nil
	}
	data, err := json.Marshal(savedHandoff{h, closed})
	if err != nil {
		return err
	}
	return disk.WriteAtomic(f.fs, f.fs.PathJoin(f.dir, datafolder.HandoffFile), data)
}

// take removes the handoff, and returns it if it matches the fingerprint from before the store was opened.
func (f handoffFolder) take(closed storeFingerprint) *backup.Handoff {
	var saved savedHandoff
	file := f.fs.PathJoin(f.dir, datafolder.HandoffFile)
	data, err := disk.ReadFile(f.fs, file, maxHandoffBytes)
	if err != nil || f.fs.Remove(file) != nil || json.Unmarshal(data, &saved) != nil || saved.Fingerprint != closed {
		return nil
	}
	return &saved.Handoff
}

// announceHandoff sends the handoff to the other machines through the Raft log, in a batch that leaves the store unchanged.
func announceHandoff(db kv.DB, h backup.Handoff) error {
	data, err := json.Marshal(h)
	if err != nil {
		return err
	}
	batch := db.NewBatch()
	batch.Set(registry.HandoffKey, data)
	batch.Delete(registry.HandoffKey)
	return registry.New(db).Apply(batch)
}

// handoffWatch holds an announced handoff until the next write to this machine's store.
type handoffWatch struct {
	current atomic.Pointer[backup.Handoff]
}

// observe must see every batch. It ignores a write of registry.LevelKey (the cluster version), which a new leader stores
// before it has a shipper. resume repeats that write.
func (w *handoffWatch) observe(batch iter.Seq[kv.Operation]) {
	for op := range batch {
		switch {
		case op.Kind == kv.OpSet && bytes.Equal(op.Key, registry.HandoffKey):
			h := &backup.Handoff{}
			if json.Unmarshal(op.Value, h) != nil {
				h = nil
			}
			w.current.Store(h)
		case op.Kind == kv.OpDelete && bytes.Equal(op.Key, registry.HandoffKey), op.Kind == kv.OpSet && bytes.Equal(op.Key, registry.LevelKey):
		default:
			w.current.Store(nil)
			return
		}
	}
}

// resume continues the history of the previous shipper, if the store has not changed since that shipper stopped.
func (b *backups) resume(db *store) error {
	if b.repository == nil && db.ReadOnly() == nil {
		return backup.DiscardJournal(db)
	}
	if db.handoff != nil && b.shipper.Resume(*db.handoff) {
		b.log.Info("the store is unchanged since the last backup; continuing its history")
	} else if !b.shipper.Recover(db.sessions.previous) {
		return nil
	}
	if db.folder != nil { // a location of one machine
		return nil
	}
	level, found, err := db.Get(registry.LevelKey)
	if err != nil || !found {
		return err
	}
	return registry.New(db).Put(registry.LevelKey, json.RawMessage(level)) // so that the shipped log has it too
}

// closeStore closes the store, and leaves the handoff, if there is one, to the next shipper.
func (b *backups) closeStore(db *store, h *backup.Handoff) (err error) {
	var handoffErr error
	switch {
	case h == nil:
		err = db.Close()
	case db.folder == nil: // a location of several machines
		handoffErr = announceHandoff(b.unrecorded, *h) // this write bypasses the shipper
		err = db.Close()
	default:
		lastLog := db.folder.fingerprint().NewestLog
		if err = db.Close(); err == nil {
			handoffErr = db.folder.save(*h, lastLog)
		}
	}
	if handoffErr != nil {
		b.log.Warn("the backup may have a gap from now until the snapshot after the next start", "error", handoffErr)
	}
	return err
}
