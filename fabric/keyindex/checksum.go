package keyindex

import (
	"errors"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/layout"
)

// Checksum returns what the entry adds to Index.Checksum.
func (e Entry) Checksum(key rediskey.Digest, typ rediskey.Type) (sum uint64) {
	if e.SortKey != "" {
		sum += xxhash.Sum64(append(append(key[:], byte(typ)), e.SortKey...))
	}
	if e.ExpiresMs != 0 {
		sum += xxhash.Sum64(layout.Long(key[:], uint64(e.ExpiresMs)))
	}
	return sum
}

// Checksum equals the sum over the entries of all documents, unless an entry, its place or a count is wrong. check is called often, and
// ends the work with its error.
func (x *Index) Checksum(check func() error) (sum uint64, err error) {
	keys, err := x.Count()
	if err != nil {
		return 0, err
	}
	var failed error
	err = x.EachKey(rediskey.Digest{}, func(key rediskey.Digest) bool {
		var part uint64
		part, failed = x.keyChecksum(key, check)
		sum, keys = sum+part, keys-1
		return failed == nil
	})
	if err != nil || failed != nil {
		return 0, errors.Join(err, failed)
	}
	err = x.EachExpiry(0, func(atMs int64, key rediskey.Digest) bool {
		sum += Entry{ExpiresMs: atMs}.Checksum(key, rediskey.String)
		return true
	})
	return sum + uint64(keys), err
}

func (x *Index) keyChecksum(key rediskey.Digest, check func() error) (sum uint64, err error) {
	head, err := x.Head(key)
	if err != nil {
		return 0, err
	}
	sum = uint64(head.Sizes[rediskey.String]) * Entry{SortKey: stringSortKey}.Checksum(key, rediskey.String)
	for typ := rediskey.Hash; typ <= rediskey.LastType; typ++ {
		tree, err := x.Tree(key, typ, &head)
		if err != nil {
			return 0, err
		}
		var failed error
		index := int64(0)
		err = tree.Range(0, false, func(sortKey string) bool {
			var rank int64
			rank, failed = tree.Rank(sortKey)
			sum, index = sum+Entry{SortKey: sortKey}.Checksum(key, typ)+uint64(rank^index), index+1
			return failed == nil
		})
		if err = errors.Join(err, failed, check()); err != nil {
			return 0, err
		}
		sum += uint64(index ^ head.Sizes[typ])
	}
	return sum, nil
}
