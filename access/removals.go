package access

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// A later concurrent update at another location restores a removed document with all its fields, and a later concurrent removal takes
// a successor of the same name with it. So a record is removed in three commits, each of which replicates only its net change:
//
//  1. It gets removalMarker, with which it counts as absent if it is restored.
//  2. It is removed.
//  3. An empty document, the tombstone, is inserted. An insert clears only the fields that it has seen, so a successor shows again.
//     A concurrent update adds fields to the tombstone, but never "tenant", which only a creation writes.

// removalMarker has the result of creationOf.
const removalMarker = changedPrefix + "(removal)"

// isAccessRecord reports whether a collection holds users, API keys, roles or tenants.
func isAccessRecord(collection string) bool {
	return collection == usersCollection || collection == keysCollection || collection == rolesCollection || collection == tenantsCollection
}

// isRemoved reports whether a document, which is null if there is none, counts as absent.
func isRemoved(collection string, doc value.Value) bool {
	_, marked := doc.Get(removalMarker)
	return doc.IsNull() || isAccessRecord(collection) && (marked || text(doc, "tenant") == "")
}

// creationOf tells a record from a successor of the same name, and a role from that of a later fabric.
func creationOf(collection string, doc value.Value) string {
	switch collection {
	case usersCollection:
		return creationsOf(doc)[0]
	case keysCollection:
		return keyOf(doc).creation()
	case tenantsCollection:
		return strconv.FormatInt(number(doc, "createdAt"), 10)
	}
	if markers := fabricMarkersOf(doc)[text(doc, "fabric")]; len(markers) > 0 {
		return strings.Join(markers[0].creations, " ")
	}
	return ""
}

// commitRemovals commits writes that remove records. It skips those that are absent.
func (r *records) commitRemovals(ctx context.Context, writes []fabric.Write) error {
	r.removing.RLock()
	defer r.removing.RUnlock()
	leavesTombstones := !r.isAlone()
	var marks, removals, tombstones []fabric.Write
	for _, w := range writes {
		if w.Op != fabric.Remove {
			marks = append(marks, w)
			continue
		}
		doc, found, err := r.read(w.Collection, w.Key)
		if err != nil {
			return err
		}
		if !found {
			continue
		}
		mark := fabric.NewWrite(fabric.Update, w.Collection, w.Key, value.Object(field(removalMarker, value.String(creationOf(w.Collection, doc)))))
		marks, removals = append(marks, mark), append(removals, w)
		if leavesTombstones && text(doc, "label") == "" { // an access token has a random id, and so no successor
			tombstones = append(tombstones, fabric.Write{Op: fabric.Insert, Collection: w.Collection, Key: w.Key, Document: value.Object(), IgnoreExisting: true})
		}
	}
	ctx = context.WithoutCancel(ctx) // a request that ends must not leave the removal half done
	for _, step := range [][]fabric.Write{marks, removals, tombstones} {
		if err := r.commitExisting(ctx, step); err != nil {
			return err
		}
	}
	return nil
}

// clearRemoved deletes what is left of a removed record, so that its name can be inserted again.
func (r *records) clearRemoved(ctx context.Context, collection, key string) error {
	r.removing.Lock()
	defer r.removing.Unlock()
	for {
		stored, err := r.readStored(collection, key)
		if err != nil || stored.content.IsNull() || !isRemoved(collection, stored.content) {
			return err
		}
		w := removal(collection, key)
		w.IfRev = stored.rev
		if err := r.commit(ctx, w); fabric.CodeOf(err) != fabric.RevConflict {
			return err
		}
	}
}

// create commits the write of a whole record whose name may have been used before.
func (r *records) create(ctx context.Context, w fabric.Write) error {
	if err := r.clearRemoved(ctx, w.Collection, w.Key); err != nil {
		return err
	}
	return r.commit(ctx, w)
}

// commitExisting commits writes in one transaction, without those whose document does not exist. It may modify the slice.
func (r *records) commitExisting(ctx context.Context, writes []fabric.Write) error {
	for len(writes) > 0 {
		_, err := r.system.Commit(ctx, fabric.Transaction{Writes: writes})
		var failed *fabric.Error
		if !errors.As(err, &failed) || failed.Code != fabric.NotFound || failed.Index < 0 {
			return err
		}
		writes = slices.Delete(writes, failed.Index, failed.Index+1)
	}
	return nil
}

// keyRemovals returns the writes that remove the API keys and access tokens of a user.
func (r *records) keyRemovals(tenant, user string) (writes []fabric.Write, err error) {
	err = r.scan(keysCollection, tenant, func(doc value.Value) {
		if text(doc, "user") == user {
			writes = append(writes, removal(keysCollection, tenant+":"+text(doc, "keyid")))
		}
	})
	return writes, err
}
