package node

import (
	"bytes"
	"errors"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/value"
)

// DamageListing makes the stored directory entry of a fabric unreadable, until repair is called.
func (n *Node) DamageListing(id string) (repair func() error, err error) {
	system := n.fabricByID(registry.SystemID)
	fabrics, _ := system.fabric.Collection(directory.FabricsCollection)
	key := append(bytes.Clone(layout.NewKeys(system.reg.Number).DocumentSpace(fabrics.Number)), id...)
	record, found, err := n.db.Get(key)
	if !found {
		return nil, errors.Join(err, errors.New("the directory has no such entry"))
	}
	store := func(record []byte) error {
		batch := n.db.NewBatch()
		batch.Set(key, record)
		pending, err := n.db.Apply(batch)
		if err != nil {
			return err
		}
		// Readers share a snapshot of the store until the next commit.
		write := fabric.NewWrite(fabric.Upsert, directory.LocationsCollection, n.cfg.Location.Name, n.place().document().With("size", value.Int(int64(len(record)))))
		_, err = system.fabric.Commit(n.ctx, fabric.Transaction{Writes: []fabric.Write{write}})
		return errors.Join(err, pending.Wait())
	}
	return func() error { return store(record) }, store(record[:4])
}

// EmptySystemFabric leaves the location as it is before the system fabric is copied to it again.
func (n *Node) EmptySystemFabric() error {
	return n.fabricByID(registry.SystemID).membership.Empty()
}

// mustRead unwraps a read of the directory, which fails only in a test that damages it.
func mustRead[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}
