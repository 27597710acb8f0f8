package pebble

import (
	"bytes"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/selvedge-db/selvedge/store/kv"
)

// BatchBytes returns a copy of the operations of a batch that has not been applied, in Pebble's batch format.
func BatchBytes(b kv.Batch) ([]byte, error) {
	concrete, ok := b.(*batch)
	if !ok {
		return nil, fmt.Errorf("batch of type %T was not made by a store on disk", b)
	}
	if concrete.err != nil {
		return nil, concrete.err
	}
	return bytes.Clone(concrete.made().Repr()), nil // made returns the underlying Pebble batch, creating it if needed
}

// TakeBatch is BatchBytes for a batch that is applied elsewhere. It releases the batch, which then counts as applied.
func TakeBatch(b kv.Batch) ([]byte, error) {
	data, err := BatchBytes(b)
	if err != nil {
		return nil, err
	}
	concrete := b.(*batch)
	concrete.err = errApplied
	return data, concrete.b.Close()
}

// BatchOf returns a batch with a copy of the operations that BatchBytes has encoded. More can be added.
func (d *DB) BatchOf(data []byte) (kv.Batch, error) {
	var source pebble.Batch
	b := &batch{db: d, most: maxBatchBytes}
	err := source.SetRepr(data)
	if err == nil {
		err = b.made().Apply(&source, nil)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: batch of %d bytes: %w", kv.ErrCorrupt, len(data), err)
	}
	return b, nil
}

// ApplyUnsynced applies a batch that is durable elsewhere. A crash may lose it until a later Apply is durable.
func (d *DB) ApplyUnsynced(b kv.Batch) error {
	applied, err := d.apply(b, pebble.NoSync)
	if err != nil {
		return err
	}
	return applied.Close()
}
