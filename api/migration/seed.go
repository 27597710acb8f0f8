package migration

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// An application can declare initial (seed) documents, such as a list of countries. Every deployment carries that list, but must not
// bring back a document that users have deleted since. So the transaction that seeds a document also writes a marker to the internal
// collection reserved.AppliedData, and later deployments skip the marked documents.

// seedBatchBytes ends a batch of large documents early.
const seedBatchBytes = 1 << 20

// seedDocument is one declared document.
type seedDocument struct {
	collection, key string
	content         value.Value
	bytes           int
	storedKey       string // with its region, if it has one
	region          string
	round           int // see batchesByScope
}

func (d *seedDocument) id() string { return d.collection + "/" + d.key }

// markerKey returns the key of the record that marks the document as seeded. It is a hash, because the document's key may have the maximum length.
func (d *seedDocument) markerKey() string {
	sum := sha256.Sum256([]byte(d.id()))
	return "seed:" + hex.EncodeToString(sum[:16])
}

// PendingSeed counts, by collection, the declared documents that are not marked as seeded, even if their keys exist.
func PendingSeed(fab *fabric.Fabric, seed map[string][]json.RawMessage) (map[string]int, []Problem, error) {
	pending, problems, err := findUnseeded(fab, seed)
	counts := map[string]int{}
	for _, d := range pending {
		counts[d.collection]++
	}
	return counts, problems, err
}

var keyPattern = regexp.MustCompile(`^[\w\-:.@()+,=;$!*'%]+$`)

func findUnseeded(fab *fabric.Fabric, seed map[string][]json.RawMessage) (pending []*seedDocument, problems []Problem, err error) {
	v, limits := fab.View(), fab.Limits()
	defer func() { _ = v.Close() }()
	for _, collection := range slices.Sorted(maps.Keys(seed)) {
		keys, id := map[string]bool{}, collectionID(fab, collection)
		for i, text := range seed[collection] {
			content, err := value.Parse(text, value.Limits{Bytes: limits.DocumentBytes})
			key, _ := content.Get("_key")
			d := &seedDocument{collection: collection, key: key.Str(), content: content, bytes: len(text), storedKey: key.Str()}
			switch {
			case err != nil:
			case !keyPattern.MatchString(d.key) || len(d.key) > limits.KeyBytes:
				err = fmt.Errorf("want an object whose _key is a string of 1 to %d letters, digits and _-:.@()+,=;$!*'%%", limits.KeyBytes)
			case keys[d.key]:
				err = fmt.Errorf("an earlier document has the _key %q too", d.key)
			default:
				err = d.place(fab)
			}
			if keys[d.key] = true; err != nil {
				problems = append(problems, Problem{[]string{"seed", collection, strconv.Itoa(i)}, fmt.Sprintf("seed of %s, document %d: %v", collection, i+1, err)})
			} else if seeded, err := d.isSeeded(v, id); err != nil {
				return nil, nil, errcode.From(err)
			} else if !seeded {
				pending = append(pending, d)
			}
		}
	}
	return pending, problems, nil
}

// collectionID changes when a collection is dropped and created again, so that the new one is seeded too.
func collectionID(fab *fabric.Fabric, name string) string {
	if coll, ok := fab.Collection(name); ok {
		return coll.ID()
	}
	return ""
}

func (d *seedDocument) isSeeded(v *fabric.View, collectionID string) (bool, error) {
	marker, found, err := v.Get(reserved.AppliedData, d.markerKey())
	if fabric.CodeOf(err) == fabric.CollectionNotFound {
		return false, nil
	}
	if !found || err != nil {
		return false, err
	}
	content, err := marker.Value()
	seededInto, _ := content.Get("collection")
	return seededInto.Str() == collectionID, err
}

// Seed inserts batches of seed documents until none is left or the time budget is spent; it runs at least one batch. It returns
// the number of documents by collection. An existing document is left unchanged and counts as seeded.
func (r *Runner) Seed(ctx context.Context, seed map[string][]json.RawMessage, budget time.Duration) (seeded map[string]int, done bool, err error) {
	pending, problems, err := findUnseeded(r.Fabric, seed)
	if len(problems) > 0 {
		err = errcode.Fail(errcode.BadParameter, "%s", problems[0].Message)
	}
	if err != nil || len(pending) == 0 {
		return nil, err == nil, err
	}
	// Wait for the writes of the other locations, which may have inserted one of the keys.
	if err := r.DB.Synchronize(ctx); err != nil {
		return nil, false, err
	}
	seeded = map[string]int{}
	batches, deadline := batchesByScope(r.Fabric, pending), r.Clock.Monotonic()+budget
	for i, batch := range batches {
		if i > 0 && r.Clock.Monotonic() >= deadline {
			return seeded, false, nil
		}
		if err = r.sendSeed(ctx, batch); err == nil {
			err = r.transact(ctx, func(tx Tx) error { return r.seedBatch(tx, batch) })
		}
		if err != nil {
			return seeded, false, prefixError("seed data", err)
		}
		for _, d := range batch {
			seeded[d.collection]++
		}
	}
	return seeded, true, nil
}

func (r *Runner) seedBatch(tx Tx, batch []*seedDocument) error {
	for _, d := range batch {
		err := d.insert(tx, r.Fabric.Scope)
		if err == nil {
			marker := value.Object(value.Member{Name: "collection", Value: value.String(collectionID(r.Fabric, d.collection))})
			_, err = tx.Storage().Write(fabric.NewWrite(fabric.Upsert, reserved.AppliedData, d.markerKey(), marker))
		}
		if err != nil {
			return prefixError(d.id(), err)
		}
	}
	if r.Lock == nil {
		return nil
	}
	return r.Lock.Fence(tx.Storage()) // lets the transaction commit only while this request holds the deployment lock
}

// seedBatches divides documents so that none refers to one in a later batch.
func seedBatches(fab *fabric.Fabric, pending []*seedDocument) (batches [][]*seedDocument) {
	remaining := indexSeed(pending)
	var batch []*seedDocument
	bytes := 0
	add := func(id string) {
		if d := remaining[id]; d != nil {
			delete(remaining, d.id())
			delete(remaining, d.collection+"/"+d.storedKey)
			batch, bytes = append(batch, d), bytes+d.bytes
		}
	}
	for _, d := range pending {
		next := len(batch)
		for add(d.id()); next < len(batch); next++ {
			for _, id := range batch[next].references(fab) {
				add(id)
			}
		}
		if len(batch) >= batchRows || bytes >= seedBatchBytes || len(remaining) == 0 && len(batch) > 0 {
			batches, batch, bytes = append(batches, batch), nil, 0
		}
	}
	return batches
}

// references returns the ids of the documents that d refers to through foreign keys.
func (d *seedDocument) references(fab *fabric.Fabric) (ids []string) {
	coll, ok := fab.Collection(d.collection)
	if !ok {
		return nil
	}
	for _, reference := range coll.References {
		if key, refers := reference.Target(d.content); refers {
			ids = append(ids, reference.To.Name+"/"+key)
		}
	}
	return ids
}
