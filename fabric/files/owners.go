package files

import (
	"cmp"
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/blob"
	"github.com/selvedge-db/selvedge/value"
)

// FindOwners sets the owners of those files, by id, that a document of the fabric lists. It reads all blob records, because their keys
// begin with the owner.
func FindOwners(ctx context.Context, f *fabric.Fabric, owners map[string]Owner) error {
	v := f.View()
	defer func() { _ = v.Close() }()
	for _, records := range []string{blob.Records, blob.LocalRecords} {
		if _, inUse := v.Collection(records); !inUse {
			continue
		}
		var failed error
		err := v.Each(records, "", false, func(d fabric.Document) bool {
			if _, wanted := owners[blob.IDOf(d.Key)]; wanted {
				failed = addOwner(v, d, owners)
			}
			return failed == nil && ctx.Err() == nil
		})
		if err = cmp.Or(err, failed, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

func addOwner(v *fabric.View, record fabric.Document, owners map[string]Owner) error {
	r, err := blob.ParseRecord(record.Text)
	owner := Owner{v.Ground().Schema.NameOf(r.Owner.Collection, r.Owner.Generation), r.Owner.Key}
	if _, exists := v.Collection(owner.Collection); !exists || err != nil {
		return err
	}
	doc, found, err := v.Get(owner.Collection, owner.Key)
	if !found || err != nil {
		return err
	}
	for _, file := range blob.All(value.Lazy(doc.Text)) {
		if file == r.File {
			owners[file.ID] = owner
		}
	}
	return nil
}
