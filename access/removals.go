package access

import (
	"context"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// commitRemovals deactivates the users and API keys that the writes remove, and then commits the writes.
//
// A later concurrent update at another location restores a removed document with all its fields, which must not authenticate.
// The deactivation needs its own commit, because a transaction replicates only its net change to a document.
func (r *records) commitRemovals(ctx context.Context, writes []fabric.Write) error {
	var deactivations []fabric.Write
	for _, w := range writes {
		if w.Op != fabric.Remove || w.Collection != usersCollection && w.Collection != keysCollection {
			continue
		}
		patch := value.Object(field("active", value.Bool(false)))
		if w.Collection == usersCollection { // unlike a key, a user can be activated again
			patch = patch.With("hash", value.String(""))
		}
		deactivations = append(deactivations, fabric.NewWrite(fabric.Update, w.Collection, w.Key, patch))
	}
	ctx = context.WithoutCancel(ctx) // a request that ends must not leave the removal half done
	if err := r.commitExisting(ctx, deactivations); err != nil {
		return err
	}
	_, err := r.system.Commit(ctx, fabric.Transaction{Writes: writes})
	return err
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
