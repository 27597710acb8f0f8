package api

import (
	"bytes"
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/regionschema"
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

// holder returns the name under which the parent stores the rows.
func (u UnplacedRows) holder() string {
	s := u.Call.Fabric.Schema()
	if coll, ok := s.Collection(u.Collection); ok {
		return regionschema.UnplacedHolder(s, coll).Name
	}
	return u.Collection
}

// List returns a page of rows, after skipping offset rows. The last page is empty.
func (u UnplacedRows) List(ctx context.Context, offset int) (page []value.Value, err error) {
	if possible, err := u.canExist(); err != nil || !possible {
		return nil, err
	}
	v := u.Call.Fabric.View()
	defer shut(v)
	size := 0
	err = v.Each(u.holder(), "", false, func(d fabric.Document) bool {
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

// Get returns one document, so that its files can be read.
func (u UnplacedRows) Get(key string) (Document, error) {
	possible, err := u.canExist()
	if err != nil {
		return Document{}, err
	}
	v := u.Call.Fabric.View()
	defer shut(v)
	d, found, err := v.Get(u.Collection, key)
	if err == nil && (!possible || !found) {
		err = Fail(DocumentNotFound, "%s is not unplaced", quote(u.Collection+"/"+key))
	}
	d.Text = bytes.Clone(d.Text)
	return d, orNil(err)
}

// Remove removes the rows. Those in regions stay.
func (u UnplacedRows) Remove(ctx context.Context) error {
	if possible, err := u.canExist(); err != nil || !possible {
		return err
	}
	if err := requireUnrestricted(u.Call, u.Collection); err != nil {
		return err
	}
	return u.Service.after(u.Call, u.Call.Fabric.Truncate(ctx, u.holder()))
}
