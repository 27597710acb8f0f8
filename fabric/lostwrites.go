package fabric

import (
	"context"
	"encoding/hex"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/layout"
)

// LostWrite is a write that lost to a concurrent one, with an ID that identifies it at this location.
type LostWrite struct {
	ID string
	ConflictRecord
}

// maxLostWrites is how many lost writes of one document are listed.
const maxLostWrites = 1000

// LostWrites lists the writes of one document that lost to concurrent ones, the latest first and not more than maxLostWrites.
func (f *Fabric) LostWrites(ctx context.Context, collection, key string) ([]LostWrite, error) {
	core := f.Core()
	out, err := lostWrites(ctx, core, collection, key)
	if err != nil {
		return nil, f.pipeline.withCode(err)
	}
	return out, f.Settle(ctx, core.applying.Load()) // waits until what was read is durable
}

func lostWrites(ctx context.Context, c *Core, collection, key string) ([]LostWrite, error) {
	erased, err := findErasedConflicts(c)
	if err != nil {
		return nil, err
	}
	lower := c.keys.Space(nil, layout.Conflicts)
	it, err := c.db.Scan(lower, layout.End(lower))
	if err != nil {
		return nil, err
	}
	defer func() { _ = it.Close() }()
	cleared := clearedFilter{core: c}
	defer cleared.close()
	var out []LostWrite
	for n := 0; it.Next(); n++ {
		if n%1024 == 0 && ctx.Err() != nil {
			return nil, timedOut(ctx, "this location stores too many conflicts to scan them all in time")
		}
		if !isConflictAbout(it.Value(), collection, key) {
			continue
		}
		r, err := decodeConflict(it.Value())
		if err != nil {
			return nil, corrupt(it.Key(), err)
		}
		if obsolete, err := cleared.isObsolete(&r); err != nil {
			return nil, err
		} else if obsolete || erased.hide(&r) {
			continue
		}
		if len(out) == 2*maxLostWrites {
			out = slices.Delete(out, 0, maxLostWrites)
		}
		r.Position = hex.EncodeToString(it.Key()[layout.PrefixLen+1:])
		out = append(out, LostWrite{r.Position, r})
	}
	slices.Reverse(out)
	return out[:min(len(out), maxLostWrites)], it.Err()
}

// isConflictAbout reports whether a conflict record is about a document, without decoding its values. A damaged record
// matches, so that the damage is reported.
func isConflictAbout(record []byte, collection, key string) bool {
	_, r := openConflict(record)
	r.Uvarint()
	recordCollection, recordKey := r.String(), r.String()
	return r.Err() != nil || recordCollection == collection && recordKey == key
}
