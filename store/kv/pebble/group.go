package pebble

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/store/kv"
)

// Groups divides the keys of a store into encryption groups, such as one per fabric. It returns the group of a key, and the
// exclusive end of the contiguous range of that group's keys, or nil if the range is unbounded. The group is empty for keys
// that belong to none.
//
// An encrypted store keeps each group in separate tables with their own data key, so that Forget can
// destroy it (crypto-shredding). The write-ahead log is encrypted with a key that all groups share.
type Groups func(key []byte) (group string, end []byte)

// groupOfTable returns the group of a newly written table, and fails while the table is incomplete. A table that spans several groups, because it was
// written before they were separated, has none.
func (g Groups) groupOfTable(content io.ReaderAt, size int64) (group string, err error) {
	readable, err := sstable.NewSimpleReadable(tableReader{content, size})
	if err != nil {
		return "", err
	}
	r, err := sstable.NewReader(context.Background(), readable, sstable.ReaderOptions{})
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	keys, err := boundaryKeys(r)
	if err != nil || len(keys) == 0 {
		return "", err
	}
	group, _ = g(keys[0])
	for _, key := range keys[1:] {
		if other, _ := g(key); other != group {
			return "", nil
		}
	}
	return group, nil
}

// boundaryKeys returns the first and the last key of a table, and where its first and last deleted range begin.
func boundaryKeys(r *sstable.Reader) (keys [][]byte, err error) {
	it, err := r.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	if kv := it.First(); kv != nil {
		keys = append(keys, append([]byte(nil), kv.K.UserKey...))
	}
	if kv := it.Last(); kv != nil {
		keys = append(keys, append([]byte(nil), kv.K.UserKey...))
	}
	ranges, err := r.NewRawRangeDelIter(context.Background(), sstable.NoFragmentTransforms, sstable.ReadEnv{})
	if err != nil || ranges == nil {
		return keys, err
	}
	defer ranges.Close()
	first, err := ranges.First()
	if err != nil || first == nil {
		return keys, err
	}
	keys = append(keys, append([]byte(nil), first.Start...))
	last, err := ranges.Last()
	if err != nil || last == nil {
		return keys, err
	}
	return append(keys, append([]byte(nil), last.Start...)), nil
}

// tableReader presents a file that is still being written to Pebble's table reader.
type tableReader struct {
	io.ReaderAt
	size int64
}

func (t tableReader) Close() error                { return nil }
func (t tableReader) Stat() (vfs.FileInfo, error) { return tableInfo{size: t.size}, nil }

type tableInfo struct {
	vfs.FileInfo
	size int64
}

func (i tableInfo) Size() int64 { return i.size }

// Forget immediately removes all keys in [lower, upper) from the store's tables and snapshots, and destroys their data key. The
// range must be one group that is no longer read or written. Forget does nothing in a plain store.
func (d *DB) Forget(lower, upper []byte) error {
	if d.encryption.ring == nil || d.Groups == nil {
		return nil
	}
	if err := d.enter(); err != nil { // keeps the store open until leave
		return err
	}
	defer d.leave()
	if d.readOnly != nil {
		return d.readOnly
	}
	err := d.guard.load.runUnthrottled(d.db.Flush) // without a flush, Pebble defers the removal
	if err == nil {
		write := d.records.BeginWrite(slices.Values([]kv.Operation{{Kind: kv.OpDeleteRange, Key: lower, Value: upper}}))
		err = d.db.Excise(context.Background(), pebble.KeyRange{Start: lower, End: upper})
		d.records.EndWrite(write)
	}
	if err != nil {
		return mark(err)
	}
	group, _ := d.Groups(lower)
	return d.encryption.ring.Forget(group)
}

// KeyedGroups lists the groups that have a data key. It flushes the memtables first, so that their groups get keys too.
func (d *DB) KeyedGroups() ([]string, error) {
	if d.encryption.ring == nil {
		return nil, nil
	}
	if err := d.enter(); err != nil {
		return nil, err
	}
	defer d.leave()
	if d.readOnly != nil {
		return nil, d.readOnly
	}
	if err := d.guard.load.runUnthrottled(d.db.Flush); err != nil {
		return nil, mark(err)
	}
	return d.encryption.ring.Groups(), nil
}

// Delete adds the deletion of a store's keys in [lower, upper) to a batch, with one range for each group that has any. A single
// range would be split at every possible group, and each piece would get a table and a data key.
func (g Groups) Delete(from kv.Reader, b kv.Batch, lower, upper []byte) error {
	if g != nil {
		if err := g.deleteEach(from, b, lower, upper); !errors.Is(err, kv.ErrCorrupt) {
			return err
		}
	}
	b.DeleteRange(lower, upper) // reads nothing, so damaged data can still be deleted and replaced
	return nil
}

func (g Groups) deleteEach(from kv.Reader, b kv.Batch, lower, upper []byte) error {
	it, err := from.Scan(lower, upper)
	if err != nil {
		return err
	}
	for found := it.Next(); found; {
		_, end := g(it.Key())
		if end == nil || bytes.Compare(end, upper) >= 0 {
			b.DeleteRange(it.Key(), upper)
			break
		}
		b.DeleteRange(it.Key(), end)
		found = it.SeekGE(end)
	}
	return it.Close()
}
