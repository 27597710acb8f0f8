package registry

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/store/kv"
)

// floorMark follows the location's name in the identity record. Releases up to 0.4.0 take such a store for another location's, so
// they refuse it and print the text up to its first dot. Unlike the format file, the record reaches all machines and backups.
const floorMark = " (needs feature level %d: start the release that last ran here, or a newer one)"

// cutMarks splits the stored form of Identity.Location. It drops the mark "(has regions: …)" of 0.3.0 and 0.4.0.
func cutMarks(stored string) (location string, floor uint32) {
	location, _, _ = strings.Cut(stored, " (")
	_, _ = fmt.Sscanf(stored[len(location):], floorMark, &floor) // it stays 0 without the mark
	return location, floor
}

// CheckFloor fails if a store needs a higher level than this program's own.
func (id Identity) CheckFloor(own uint32) error {
	if id.Floor > own {
		return fmt.Errorf("%w: the planet uses feature level %d, and this version has %d: start the release that last ran here, or a newer one",
			kv.ErrFormat, id.Floor, own)
	}
	return nil
}

// SetLastBackup stores the time of a backup, so that a restart raises no alert.
func (r Registry) SetLastBackup(unixMs int64) error { return r.Put(backupKey, unixMs) }

// LastBackup returns the time of the last backup. A missing or unreadable record gives 0, which raises the alert.
func (r Registry) LastBackup() (unixMs int64) { return r.TimeAt(backupKey) }

func (r Registry) TimeAt(key []byte) (unixMs int64) {
	data, found, err := r.DB.Get(key)
	if err != nil || !found || json.Unmarshal(data, &unixMs) != nil {
		return 0
	}
	return unixMs
}

// ClearForJoin deletes the data of the incarnation that has ended.
func (reg Registration) ClearForJoin(db kv.DB) error {
	destroy := fabric.Destroy
	if reg.KeepLocal {
		destroy = fabric.DestroyReplicated
	}
	pending, err := destroy(db, reg.Number)
	if err == nil {
		err = pending.Wait()
	}
	return err
}

// DeferredErasures are those that a restore has not applied, because the region has other members. If its backup turns out to be the
// newest copy, the location applies them before it serves the region.
type DeferredErasures struct {
	Subjects []string `json:"subjects"`
	// Referenced has the erased subjects of other regions to which rows of the backup refer, by region. An outsider must not store the others.
	Referenced map[string][]string `json:"referenced,omitempty"`
	Unknown    bool                `json:"unknown,omitempty"` // the restore had no list for the region
}

// With returns the union of the erasures of two backups. d may be nil.
func (d *DeferredErasures) With(other DeferredErasures) *DeferredErasures {
	if d == nil {
		return &other
	}
	union := func(a, b []string) []string { return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b)))) }
	all := &DeferredErasures{union(d.Subjects, other.Subjects), map[string][]string{}, d.Unknown && other.Unknown}
	maps.Copy(all.Referenced, d.Referenced)
	for name, hashes := range other.Referenced {
		all.Referenced[name] = union(all.Referenced[name], hashes)
	}
	return all
}

// HandoverPayload is what the store has of a scope outside its keys. It is part of the handover record.
type HandoverPayload struct {
	Registration Registration                 `json:"registration"`
	Admissions   map[string]cluster.Admission `json:"admissions,omitempty"` // by location
}

func UnsentPrefix(id string) []byte {
	return append(append(append([]byte(nil), UnsentSpace...), id...), 0)
}

func UnsentBy(id string, origin clock.Origin) []byte {
	return binary.BigEndian.AppendUint32(UnsentPrefix(id), uint32(origin))
}

// FirstUnsent returns the oldest stored transaction of a fabric, or nil.
func FirstUnsent(db kv.DB, id string) (key, value []byte, err error) {
	space := UnsentPrefix(id)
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

// DepartedPrefix begins the keys that list departed regions: those that this location no longer stores, but whose bytes may still be
// in its files. Each key ends in a region's number.
const DepartedPrefix = "np"

// MarkDeparted lists a region whose data is deleted, so that erasure.Files.PurgeDeparted also finds it after a restart.
func (r Registry) MarkDeparted(number uint32) error {
	batch := r.DB.NewBatch()
	batch.Set(binary.BigEndian.AppendUint32([]byte(DepartedPrefix), number), nil)
	return r.Apply(batch)
}

// RemovedMachinePrefix begins the keys that list the machines whose removal has ever begun. Each key ends in a Raft member id.
const RemovedMachinePrefix = "nr"

// KeySuffixes returns the keys that begin with prefix, without it.
func KeySuffixes(db kv.Reader, prefix string) (suffixes []string, err error) {
	it, err := db.Scan([]byte(prefix), layout.End([]byte(prefix)))
	if err != nil {
		return nil, err
	}
	for it.Next() {
		suffixes = append(suffixes, string(it.Key()[len(prefix):]))
	}
	return suffixes, it.Close()
}
