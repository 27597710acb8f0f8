package applylock

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

const (
	format           = 1
	lockKey          = "lock"
	checkpointPrefix = fabric.MigrationCheckpointPrefix
	partBytes        = 1 << 20
)

// record is the stored state of the lock that allows one apply at a time. An apply is a deployment: it changes a fabric to match an
// application's definition, and runs the data migrations in batches. Times are Unix milliseconds.
type record struct {
	// Updates is a counter that makes every migration batch change the record. Suppose that a location commits a batch, and is removed
	// from the fabric before it can replicate it. If it returns, it commits its unreplicated transactions again. The write to this
	// record then makes the batch fail if another apply has run it in the meantime.
	Updates int64 `json:"updates"`

	Token      string `json:"token"`  // identifies the last apply
	Holder     string `json:"holder"` // identifies that apply's latest request, so that a retry displaces the original
	HolderUser string `json:"holderUser"`
	Location   string `json:"location"`
	Expires    int64  `json:"expires"`    // 0 once the lock is free
	Unfinished bool   `json:"unfinished"` // the fabric was changed after the last finished apply
	Version    string `json:"version"`    // Version, AppliedAt and User describe the last finished apply
	AppliedAt  int64  `json:"appliedAt"`
	User       string `json:"user"`

	Paused []string `json:"paused,omitempty"` // see Lock.Pause
}

// Checkpoint is the state of a migration after its last batch.
type Checkpoint struct {
	Name    string `json:"name"`
	Digest  string `json:"digest"` // the hash of the code that ran the batch
	Done    bool   `json:"done"`
	Batches int64  `json:"batches"`
	Rows    int64  `json:"rows"`              // documents written
	Cursor  string `json:"cursor,omitempty"`  // JSON
	Earlier string `json:"earlier,omitempty"` // an earlier cursor, for finding cycles
	// Loops names the collections that the migration handles row by row. It skips their late inserts, and returns to them afterwards.
	Loops []string `json:"loops,omitempty"`
	// InPlace says that the migration has changed values that rows had, and RemovesInput that it has removed a field that an earlier one names.
	InPlace      bool `json:"inPlace,omitempty"`
	RemovesInput bool `json:"removesInput,omitempty"`
	// Abandoned says that data subjects may have moved since the last batch, so that the migration must not continue; see AllowMoves.
	Abandoned bool `json:"abandoned,omitempty"`

	// A migration that writes placed rows continues in Regions; see migration.Relocation. Batches and Rows include theirs.
	Over    string           `json:"over,omitempty"`
	Regions []RegionProgress `json:"regions,omitempty"`
	// Pins has the regions that lacked a member when the migration began, and the member that runs it there. "" leaves it to the only one.
	Pins      map[string]string `json:"pins,omitempty"`
	Relocated bool              `json:"relocated,omitempty"` // an edit has cleared Regions
}

// RegionProgress is what a region has last reported of a migration.
type RegionProgress struct {
	Name    string `json:"name"`
	Done    bool   `json:"done"`
	Batches int64  `json:"batches"`
	Rows    int64  `json:"rows"`
}

// Status describes the applies of a fabric.
type Status struct {
	Version    string
	AppliedAt  int64 // Unix milliseconds
	User       string
	State      string       // none, applied, applying or interrupted
	Migrations []Checkpoint // those with a committed batch, by name
}

// Read returns the status as this location knows it.
func Read(fab *fabric.Fabric, nowMs int64) (Status, error) {
	v := fab.View()
	defer func() { _ = v.Close() }()
	var r record
	found, err := get(v, reserved.Application, lockKey, &r)
	s := Status{Version: r.Version, AppliedAt: r.AppliedAt, User: r.User, State: "none"}
	switch {
	case !found || err != nil:
		return s, err
	case r.Expires > nowMs:
		s.State = "applying"
	case r.Unfinished:
		s.State = "interrupted"
	case r.AppliedAt != 0:
		s.State = "applied"
	}
	err = each(v, reserved.AppliedData, checkpointPrefix, func(c *Checkpoint) error {
		s.Migrations = append(s.Migrations, *c)
		return nil
	})
	return s, err
}

// CheckpointIn returns the checkpoint of a migration. Before the first batch, only its Name is set.
func CheckpointIn(v *fabric.View, name string) (Checkpoint, error) {
	c := Checkpoint{Name: name}
	_, err := get(v, reserved.AppliedData, checkpointPrefix+name, &c)
	return c, err
}

// SaveCheckpoint adds a checkpoint to the transaction of its batch. It calls Fence, so the transaction commits only while l is held.
func (l *Lock) SaveCheckpoint(tx *fabric.Tx, c *Checkpoint) error {
	return cmp.Or(l.Fence(tx), put(tx, reserved.AppliedData, checkpointPrefix+c.Name, c))
}

// RegionCheckpoint returns the checkpoint of a migration in a region. Before the first batch it is zero.
func RegionCheckpoint(tx *fabric.Tx, name string) (c Checkpoint, err error) {
	err = LoadStrong(tx, checkpointPrefix+name, &c)
	return c, err
}

// SaveRegionCheckpoint adds a checkpoint to the transaction that has read the previous one.
func SaveRegionCheckpoint(tx *fabric.Tx, c *Checkpoint) error {
	return SaveStrong(tx, checkpointPrefix+c.Name, c)
}

// PinnedCheckpoint is RegionCheckpoint for a region in Checkpoint.Pins. Only one member writes it, so it needs no home.
func PinnedCheckpoint(tx *fabric.Tx, name string) (Checkpoint, error) {
	return CheckpointIn(tx.View(), name)
}

// SavePinnedCheckpoint adds such a checkpoint to the transaction of its batch.
func SavePinnedCheckpoint(tx *fabric.Tx, c *Checkpoint) error {
	return put(tx, reserved.AppliedData, checkpointPrefix+c.Name, c)
}

// AnyCheckpointIn is CheckpointIn for the fabric or a region.
func AnyCheckpointIn(v *fabric.View, name string) (Checkpoint, error) {
	c, err := CheckpointIn(v, name)
	if err == nil && c.Digest == "" {
		_, err = get(v, reserved.Application, checkpointPrefix+name, &c)
	}
	return c, err
}

// MigrationsAt returns the unfinished migrations of a region whose cursors name data subjects, by the hash of each subject. Only a
// migration's code knows what its cursor means, so an erasure must wait for it.
func MigrationsAt(fab *fabric.Fabric, hashes []string) (map[string]string, error) {
	names := map[string]string{}
	visit := func(c *Checkpoint) error {
		for _, hash := range hashes {
			if !c.Done && (fabric.Erasure{Subjects: []string{hash}}).SubjectSet(fab.Scope.Region).NamedIn([]byte(c.Cursor+" "+c.Earlier)) != "" {
				names[hash] = c.Name
			}
		}
		return nil
	}
	err := EachStrong(fab, checkpointPrefix, visit)
	v := fab.View()
	defer func() { _ = v.Close() }()
	if _, exists := v.Collection(reserved.AppliedData); exists && fab.Scope.Region != "" {
		err = cmp.Or(err, each(v, reserved.AppliedData, checkpointPrefix, visit))
	}
	return names, err
}

// LoadStrong decodes a document of reserved.Application, if it exists. The transaction commits only if no location has changed it.
func LoadStrong(tx *fabric.Tx, key string, target any) error {
	tx.Target(reserved.Application, key) // so that the transaction detects a stale read even if it writes nothing
	_, err := get(tx.View(), reserved.Application, key, target)
	return err
}

// SaveStrong stores a document for LoadStrong.
func SaveStrong(tx *fabric.Tx, key string, content any) error {
	return put(tx, reserved.Application, key, content)
}

// EachStrong visits the local copies of the documents of SaveStrong under a key prefix, until an error.
func EachStrong[T any](fab *fabric.Fabric, prefix string, visit func(*T) error) error {
	v := fab.View()
	defer func() { _ = v.Close() }()
	if _, exists := v.Collection(reserved.Application); !exists {
		return nil
	}
	return each(v, reserved.Application, prefix, visit)
}

func each[T any](v *fabric.View, collection, prefix string, visit func(*T) error) (err error) {
	scanErr := v.Each(collection, prefix, false, func(d fabric.Document) bool {
		if !strings.HasPrefix(d.Key, prefix) {
			return false
		}
		var content T
		if err = decode(&d, &content); err == nil {
			err = visit(&content)
		}
		return err == nil
	})
	return cmp.Or(scanErr, err)
}

func partKey(name string, n int) string { return fmt.Sprintf("data:%s:%d", name, n) }

// Store replaces the bytes under a name in one transaction.
func (l *Lock) Store(ctx context.Context, name string, data []byte) error {
	return l.StoreAll(ctx, map[string][]byte{name: data})
}

// Load returns the local copy of the bytes that Lock.Store saved, or nil. They are current for the holder of the lock.
func Load(fab *fabric.Fabric, name string) (data []byte, err error) {
	v := fab.View()
	defer func() { _ = v.Close() }()
	for n := 0; ; n++ {
		var part []byte
		if found, err := get(v, reserved.AppliedData, partKey(name, n), &part); !found || err != nil {
			return data, err
		}
		data = append(data, part...)
	}
}

func readRecord(tx *fabric.Tx) (r record, err error) {
	err = LoadStrong(tx, lockKey, &r)
	return r, err
}

// get decodes a document. A missing collection counts as a missing document.
func get(v *fabric.View, collection, key string, target any) (found bool, err error) {
	d, found, err := v.Get(collection, key)
	if fabric.CodeOf(err) == fabric.CollectionNotFound {
		return false, nil
	}
	if !found || err != nil {
		return false, err
	}
	return true, decode(&d, target)
}

func decode(d *fabric.Document, target any) error {
	doc, err := d.Value()
	if err != nil {
		return err
	}
	stored, _ := doc.Get("format")
	if n, _ := stored.Int64(); n != format {
		return errcode.Fail(errcode.UpgradeNeeded, "the state of the application has format %d, and this location reads format %d", n, format)
	}
	text, _ := doc.Get("json")
	return json.Unmarshal([]byte(text.Str()), target)
}

// put stores content as one string, because a document is a CRDT whose fields would merge separately.
func put(tx *fabric.Tx, collection, key string, content any) error {
	text, err := json.Marshal(content)
	if err == nil {
		_, err = tx.Write(fabric.NewWrite(fabric.Upsert, collection, key,
			value.Object(value.Member{Name: "format", Value: value.Int(format)}, value.Member{Name: "json", Value: value.String(string(text))})))
	}
	return err
}
