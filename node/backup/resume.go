package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/store/kv"
)

// ErrOtherRestore marks a store that holds part of another state than the requested one.
var ErrOtherRestore = errors.New("the unfinished restore is of another state")

// cursorKey holds the cursor while a restore is unfinished. It begins with machinePrefix, so no backup has it.
const cursorKey = "\xffrestore"

// cursor identifies what a restore has applied. Later objects are no part of it, so it stays valid while the log grows.
type cursor struct {
	objects int
	digest  [sha256.Size]byte // a hash chain over the restore's parameters and the names of the objects
}

func (c *cursor) advance(o Object) {
	c.objects, c.digest = c.objects+1, sha256.Sum256(append(c.digest[:], o.Name...))
}

// String returns the stored form, which begins with its version.
func (c *cursor) String() string { return fmt.Sprintf("1 %d %x", c.objects, c.digest) }

// Resume writes the whole state into a store that is empty, or that an earlier Resume with the same settings has left. settings stands
// for whatever else must not change between attempts. progress counts only the remaining bytes.
//
// The caller may then change the store in repeatable steps, which edits identifies, and ends with FinishRestore. In between, another
// attempt needs the same edits and cannot apply a longer log.
func (p Plan) Resume(ctx context.Context, db kv.DB, settings, edits string, progress func(done, total int64)) error {
	at, err := p.findCursor(db, settings, edits)
	if err != nil {
		return err
	}
	if err := p.replay(ctx, db, nil, at, progress); err != nil {
		return err
	}
	batch := db.NewBatch()
	batch.Set([]byte(cursorKey), []byte(at.complete(edits)))
	return commit(db, batch)
}

// complete returns the stored form after the last object.
func (c *cursor) complete(edits string) string { return c.String() + " complete " + edits }

// FinishRestore removes the cursor of Resume, if the store has one.
func FinishRestore(db kv.DB) error {
	batch := db.NewBatch()
	batch.Delete([]byte(cursorKey))
	return commit(db, batch)
}

func (p Plan) findCursor(db kv.Reader, settings, edits string) (*cursor, error) {
	at := &cursor{digest: sha256.Sum256(fmt.Appendf(nil, "%d %d %s", p.beforeMs, p.manifest.Offset, settings))}
	stored, found, err := db.Get([]byte(cursorKey))
	if err != nil {
		return nil, err
	}
	if !found {
		return at, checkEmpty(db)
	}
	for _, o := range p.objects(nil) {
		if at.advance(o); at.String() == string(stored) {
			return at, nil
		}
	}
	if at.complete(edits) == string(stored) {
		return at, nil
	}
	return nil, ErrOtherRestore
}

// ErrNotResumable marks a store with data but without a cursor. It may have been changed after its download.
var ErrNotResumable = errors.New("the unfinished restore cannot be resumed")

func checkEmpty(db kv.Reader) error {
	it, err := db.Scan(nil, nil)
	if err != nil {
		return err
	}
	if it.Next() {
		return cmp.Or(it.Close(), ErrNotResumable)
	}
	return it.Close()
}
