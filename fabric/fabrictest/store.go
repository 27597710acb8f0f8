// Package fabrictest lets tests open a read-only replica of a fabric (fabric.Followers) without a second machine.
package fabrictest

import (
	"bytes"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Store passes each batch through its Followers, as a replicated store does.
type Store struct {
	kv.DB
	Followers fabric.Followers
	Applied   func() // runs after each batch, before its writer continues; may be nil
}

// NewBatch implements kv.DB.
func (s *Store) NewBatch() kv.Batch { return &batch{Batch: s.DB.NewBatch()} }

// Apply implements kv.DB.
func (s *Store) Apply(b kv.Batch) (pending kv.Pending, err error) {
	recorded := b.(*batch)
	err = s.Followers.Apply(slices.Values(recorded.operations), func() error {
		for _, op := range recorded.operations { // followers must not keep these bytes
			clear(op.Key)
			clear(op.Value)
		}
		pending, err = s.DB.Apply(recorded.Batch)
		return err
	})
	if err == nil && s.Applied != nil {
		s.Applied()
	}
	return pending, err
}

type batch struct {
	kv.Batch
	operations []kv.Operation
}

func (b *batch) record(kind kv.OperationKind, key, value []byte) {
	b.operations = append(b.operations, kv.Operation{Kind: kind, Key: bytes.Clone(key), Value: bytes.Clone(value)})
}

// Set implements kv.Batch.
func (b *batch) Set(key, value []byte) {
	b.record(kv.OpSet, key, value)
	b.Batch.Set(key, value)
}

// Delete implements kv.Batch.
func (b *batch) Delete(key []byte) {
	b.record(kv.OpDelete, key, nil)
	b.Batch.Delete(key)
}

// DeleteRange implements kv.Batch.
func (b *batch) DeleteRange(lower, upper []byte) {
	b.record(kv.OpDeleteRange, lower, upper)
	b.Batch.DeleteRange(lower, upper)
}
