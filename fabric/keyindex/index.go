// Package keyindex is a location's index of the Redis keys in a collection. It is derived from their documents in the batch that writes
// them, and never replicated, because two locations may add the same member.
//
// Its keys follow the fabric's prefix, layout.RedisKeys and the collection's number:
//
//	n                                  the number of heads
//	h | digest                         the head of a key that has a value or members, see Head
//	p | digest | type | number         a page of a container's tree, see page.go
//	x | Unix milliseconds | digest     an expiry
//
// The members of a container are in a B+tree whose inner pages count the entries below them, so size, rank and index cost O(log n).
// Pages are read by their keys. A range scan would step over the store's tombstones, of which a queue leaves one for each pop.
package keyindex

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/store/kv"
)

const (
	countLetter  = 'n'
	headLetter   = 'h'
	pageLetter   = 'p'
	expiryLetter = 'x'

	version       = 1 // begins each head and page
	streamVersion = 2 // begins the head of a stream instead
)

// Index reads the index of one collection.
type Index struct {
	Reader     kv.Reader // nil for an empty index
	Keys       layout.Keys
	Collection uint32
}

func (x *Index) key(letter byte, room int) []byte {
	key := x.Keys.Space(make([]byte, 0, layout.PrefixLen+6+room), layout.RedisKeys)
	return append(layout.Number(key, x.Collection), letter)
}

func (x *Index) headKey(d rediskey.Digest) []byte { return append(x.key(headLetter, len(d)), d[:]...) }

func (x *Index) expiryKey(atMs int64, d rediskey.Digest) []byte {
	return append(layout.Long(x.key(expiryLetter, 8+len(d)), uint64(atMs)), d[:]...)
}

// view uses Get, which passes the store's record cache and key filters.
func (x *Index) view(key []byte, read func([]byte) error) (bool, error) {
	if x.Reader == nil {
		return false, nil
	}
	data, found, err := x.Reader.Get(key)
	if !found || err != nil {
		return false, err
	}
	return true, read(data)
}

func corrupt(key []byte, cause error) error {
	return fmt.Errorf("index of Redis keys, record %x: %w: %w", key, kv.ErrCorrupt, cause)
}

// Head says what a key holds. Its stored form is the version, and then both numbers of each type. Version 1 ends with
// the lists, and stays in use for all other keys than streams, because the previous release must read them.
type Head struct {
	// Sizes counts the members by type; a string counts as one. Several are set only after concurrent writes.
	Sizes    [rediskey.LastType + 1]int64
	lastPage [rediskey.LastType + 1]uint64
}

// Type returns the type that shows.
func (h *Head) Type() rediskey.Type {
	if i := slices.IndexFunc(h.Sizes[:], func(size int64) bool { return size > 0 }); i > 0 {
		return rediskey.Type(i)
	}
	return rediskey.None
}

// HasMembers reports whether the key has other documents than its own.
func (h *Head) HasMembers() bool {
	return slices.ContainsFunc(h.Sizes[rediskey.Hash:], func(size int64) bool { return size > 0 })
}

func (h *Head) appendTo(dst []byte) []byte {
	form, last := byte(version), rediskey.List
	if h.Sizes[rediskey.Stream] > 0 {
		form, last = streamVersion, rediskey.Stream
	}
	dst = append(dst, form)
	for t := rediskey.String; t <= last; t++ {
		dst = codec.AppendUvarint(codec.AppendUvarint(dst, uint64(h.Sizes[t])), h.lastPage[t])
	}
	return dst
}

func (h *Head) decode(data []byte) error {
	r := codec.NewReader("head of a Redis key", data)
	last := rediskey.List
	if form := r.Byte(); form == streamVersion {
		last = rediskey.Stream
	} else if form != version {
		r.FailNewer("the version is not known")
	}
	for t := rediskey.String; t <= last; t++ {
		h.Sizes[t], h.lastPage[t] = int64(r.Uvarint()), r.Uvarint()
	}
	return r.Done()
}

// Head reads the head of a key. That of an absent key is zero.
func (x *Index) Head(d rediskey.Digest) (h Head, err error) {
	_, err = x.view(x.headKey(d), h.decode)
	return h, err
}

// Count returns the number of keys, expired ones included.
func (x *Index) Count() (n int64, err error) {
	key := x.key(countLetter, 0)
	_, err = x.view(key, func(data []byte) error {
		if len(data) != 8 {
			return corrupt(key, codec.ErrMalformed)
		}
		n = int64(binary.BigEndian.Uint64(data))
		return nil
	})
	return n, err
}

// scan visits the keys that end with a digest, until visit returns false.
func (x *Index) scan(lower, upper []byte, length int, visit func(key []byte, d rediskey.Digest) bool) error {
	if x.Reader == nil {
		return nil
	}
	it, err := x.Reader.Scan(lower, upper)
	if err != nil {
		return err
	}
	for it.Next() {
		key := it.Key()
		if len(key) != length {
			err := corrupt(key, codec.ErrMalformed)
			_ = it.Close()
			return err
		}
		if !visit(key, rediskey.Digest(key[length-len(rediskey.Digest{}):])) {
			break
		}
	}
	return it.Close()
}

// EachKey visits the keys that have a head, in the order of their digests, until visit returns false.
func (x *Index) EachKey(from rediskey.Digest, visit func(rediskey.Digest) bool) error {
	lower := x.headKey(from)
	return x.scan(lower, x.key(headLetter+1, 0), len(lower), func(_ []byte, d rediskey.Digest) bool { return visit(d) })
}

// EachExpiry visits the expiries from a time on, in their order, until visit returns false.
func (x *Index) EachExpiry(fromMs int64, visit func(atMs int64, d rediskey.Digest) bool) error {
	return x.EachExpiryFrom(fromMs, rediskey.Digest{}, visit)
}

// EachExpiryFrom is like EachExpiry, but skips the keys of the first millisecond that are before a digest.
func (x *Index) EachExpiryFrom(fromMs int64, from rediskey.Digest, visit func(atMs int64, d rediskey.Digest) bool) error {
	lower := x.expiryKey(fromMs, from)
	return x.scan(lower, x.key(expiryLetter+1, 0), len(lower), func(key []byte, d rediskey.Digest) bool {
		return visit(int64(binary.BigEndian.Uint64(key[len(key)-len(d)-8:])), d)
	})
}

// Collections lists the numbers of the collections that have an index.
func Collections(r kv.Reader, keys layout.Keys) (numbers []uint32, err error) {
	space := keys.Space(nil, layout.RedisKeys)
	it, err := r.Scan(space, layout.End(space))
	if err != nil {
		return nil, err
	}
	for ok := it.Next(); ok && len(it.Key()) >= len(space)+4; {
		number := binary.BigEndian.Uint32(it.Key()[len(space):])
		numbers = append(numbers, number)
		ok = it.SeekGE(layout.End(keys.RedisSpace(number)))
	}
	return numbers, it.Close()
}
