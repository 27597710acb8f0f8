package api

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// maxUnplacedBytes is the size at which a page of unplaced rows is full.
const maxUnplacedBytes = 16 << 20

// UnplacedRows are rows that belong in regions (geo-partitions) but are stored in the parent fabric, because another location concurrently created their
// collection without a placement rule. No other operation reads them; placing.go moves them.
type UnplacedRows struct {
	Service    *Service
	Call       *Call
	Collection string
}

func (u UnplacedRows) canExist() (bool, error) {
	if err := u.Call.open(u.Collection); err != nil {
		return false, err
	}
	coll, ok := u.Call.Fabric.Collection(u.Collection)
	if !ok {
		return false, Fail(CollectionNotFound, "%s", quote(u.Collection))
	}
	return coll.DefinitionOnly(), u.Call.requireFullRead(u.Collection) // only a collection whose rows belong in regions can have them
}

// List returns a page of rows, after skipping offset rows. The last page is empty.
func (u UnplacedRows) List(ctx context.Context, offset int) (page []value.Value, err error) {
	if possible, err := u.canExist(); err != nil || !possible {
		return nil, err
	}
	v := u.Call.Fabric.View()
	defer shut(v)
	size := 0
	err = v.Each(u.Collection, "", false, func(d fabric.Document) bool {
		if offset--; offset >= 0 {
			return true
		}
		row := value.Lazy(append([]byte(nil), d.Text...))
		if d.Key != "" {
			row = row.With("_key", value.String(d.Key))
		}
		page, size = append(page, row), size+len(d.Key)+len(d.Text)
		return size < maxUnplacedBytes
	})
	if err != nil {
		return nil, AsError(err)
	}
	return page, u.Call.settle(ctx, v) // waits until the snapshot is durable
}

// Remove removes the rows. Those in regions stay.
func (u UnplacedRows) Remove(ctx context.Context) error {
	if possible, err := u.canExist(); err != nil || !possible {
		return err
	}
	if err := requireUnrestricted(u.Call, u.Collection); err != nil {
		return err
	}
	return u.Service.after(u.Call, u.Call.Fabric.Truncate(ctx, u.Collection))
}
