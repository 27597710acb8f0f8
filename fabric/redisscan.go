package fabric

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/keyindex"
	"github.com/selvedge-db/selvedge/fabric/layout"
)

// The methods of KeyTx that concern many keys or members. A cursor is the first 53 bits of a digest, so it needs no state, is exact
// in JavaScript, and holds at every location.

const cursorBits = 53

// maxUnpagedMembers is the size up to which a scan returns a whole container, as in Redis.
const maxUnpagedMembers = 128

func cursorOf(d rediskey.Digest) uint64 { return binary.BigEndian.Uint64(d[:]) >> (64 - cursorBits) }

// scanPage gathers the digests of one step of a scan.
type scanPage struct {
	cursor, next uint64
	count        int
	digests      []rediskey.Digest
}

func (p *scanPage) first() (d rediskey.Digest) {
	binary.BigEndian.PutUint64(d[:], p.cursor<<(64-cursorBits))
	return d
}

// add takes the next stored digest, unless the page is full. Digests with one cursor stay together.
func (p *scanPage) add(d rediskey.Digest) bool {
	if n := len(p.digests); n >= max(p.count, 1) && cursorOf(d) != cursorOf(p.digests[n-1]) {
		p.next = cursorOf(d)
		return false
	}
	p.digests = append(p.digests, d)
	return true
}

// merge adds a digest that the transaction has written, if it lies in the page.
func (p *scanPage) merge(d rediskey.Digest) {
	if at := cursorOf(d); at >= p.cursor && (p.next == 0 || at < p.next) {
		p.digests = append(p.digests, d)
	}
}

func (p *scanPage) sorted() []rediskey.Digest {
	slices.SortFunc(p.digests, func(a, b rediskey.Digest) int { return bytes.Compare(a[:], b[:]) })
	return slices.Compact(p.digests)
}

// readsAllKeys makes the transaction conflict with every write of a key.
func (t *KeyTx) readsAllKeys() {
	if t.prepared != nil {
		t.prepared.Reads = append(t.prepared.Reads, keyindex.CollectionGuard(t.coll.Number))
	}
}

// ScanKeys implements redis.Keyspace.
func (t *KeyTx) ScanKeys(cursor uint64, count int, visit func(key string, typ rediskey.Type)) uint64 {
	if cursor >= 1<<cursorBits {
		return 0
	}
	t.readsAllKeys()
	page := scanPage{cursor: cursor, count: count}
	if !t.flushed {
		t.fail(t.index.EachKey(page.first(), page.add))
	}
	known := make(map[rediskey.Digest]*redisKey, len(t.keys))
	for _, k := range t.keys {
		known[k.own.id.Key] = k
		page.merge(k.own.id.Key)
	}
	for _, digest := range page.sorted() {
		k := known[digest]
		if k == nil {
			k = t.storedKey(digest)
		}
		if typ := t.typeOf(k); typ != rediskey.None && !t.hasExpired(k) && t.err == nil {
			visit(k.name, typ)
		}
	}
	return page.next
}

// storedKey reads a key that the transaction has not met, and does not keep it.
func (t *KeyTx) storedKey(digest rediskey.Digest) *redisKey {
	k := new(redisKey)
	t.read(k, &k.own, rediskey.ID{Key: digest, Type: rediskey.String})
	k.name = k.own.now.Key
	if typ := t.typeOf(k); !k.own.now.Exists() && typ != rediskey.None && t.tree(k, typ) != nil {
		t.fail(k.trees[typ].Range(0, false, func(sortKey string) bool {
			k.name = t.member(k, memberName{typ, rediskey.MemberOf(typ, sortKey)}).now.Key
			return false
		}))
	}
	return k
}

// ScanMembers implements redis.Keyspace.
func (t *KeyTx) ScanMembers(key string, cursor uint64, count int, visit func(member, value string)) uint64 {
	typ := t.Type(key)
	if typ <= rediskey.String || cursor >= 1<<cursorBits {
		return 0
	}
	if t.Size(key) <= maxUnpagedMembers {
		t.Range(key, 0, false, func(member, value string) bool {
			if cursor == 0 || cursorOf(rediskey.DigestOf(member)) >= cursor {
				visit(member, value)
			}
			return true
		})
		return 0
	}
	k, page := t.key(key), scanPage{cursor: cursor, count: count}
	lower := t.storeKey(rediskey.ID{Key: k.own.id.Key, Type: typ, Member: page.first()})
	err := each(t.index.Reader, lower, layout.End(lower[:documentKeyOffset+rediskey.KeyChars+1]), func(storeKey, record []byte) error {
		if id, ok := rediskey.ParseID(string(storeKey[documentKeyOffset:])); ok && !codec.RecordHidden(record) && !page.add(id.Member) {
			return errStopScan
		}
		return nil
	})
	if !errors.Is(err, errStopScan) {
		t.fail(err)
	}
	for _, d := range k.changed {
		if d.id.Type == typ {
			page.merge(d.id.Member)
		}
	}
	for _, digest := range page.sorted() {
		if d := t.member(k, memberName{typ, digest}); d.now.HasValue {
			visit(d.now.Member, d.now.Value)
		}
	}
	return page.next
}

// KeyCount implements redis.Keyspace.
func (t *KeyTx) KeyCount() (n int64) {
	t.readsAllKeys()
	known := make(map[rediskey.Digest]bool, len(t.keys))
	for _, k := range t.keys {
		known[k.own.id.Key] = true
		n += b2i(t.typeOf(k) != rediskey.None && !t.hasExpired(k))
	}
	if t.flushed {
		return n
	}
	stored, err := t.index.Count()
	t.fail(err)
	uncount := func(digest rediskey.Digest) {
		head, err := t.index.Head(digest)
		t.fail(err)
		stored -= b2i(head.Type() != rediskey.None)
	}
	for _, k := range t.keys {
		uncount(k.own.id.Key)
	}
	t.fail(t.index.EachExpiry(0, func(atMs int64, digest rediskey.Digest) bool {
		if atMs <= t.nowMs && !known[digest] {
			uncount(digest)
		}
		return atMs <= t.nowMs
	}))
	return n + stored
}

// keyIndexDiscrepancy is 0 if the index of keys is that of the documents. Its pages differ between locations, so a digest cannot hash them.
func keyIndexDiscrepancy(d *digester) (uint64, error) {
	sum, err := d.keyTx(d.coll).index.Checksum(d.checkContext)
	if err != nil {
		return 0, err
	}
	lower := d.core.keys.Document(nil, d.coll.Number, rediskey.Prefix)
	err = each(d.reader, lower, layout.End(lower), func(storeKey, record []byte) error {
		id, _ := rediskey.ParseID(string(storeKey[documentKeyOffset:]))
		content, err := codec.KeyContent(record)
		if sum -= keyindex.EntryOf(id, &content).Checksum(id.Key, id.Type); err != nil {
			return corrupt(storeKey, err)
		}
		return d.checkContext()
	})
	return sum, err
}

// Flush implements redis.Keyspace.
func (t *KeyTx) Flush() {
	if !t.mayWrite() {
		return
	}
	t.readsAllKeys()
	if t.coll.Promises.Strong() { // each key needs its home
		t.ScanKeys(0, t.maxWrites, func(key string, _ rediskey.Type) { t.Delete(key) })
		if t.KeyCount() > 0 {
			t.fail(tooLarge(TransactionLimit, "a strong collection with more than %d keys cannot be flushed at once: use SCAN and DEL", t.core.limits.Writes))
		}
		return
	}
	view := View{core: t.core, reader: t.index.Reader}
	documents, err := view.stored(t.coll.Number)
	if t.fail(err); documents > t.core.limits.maxKeyMembers() {
		t.fail(tooLarge(TruncateLimit, "the collection has more than the %d documents that can be removed at once: truncate it, or use SCAN and DEL",
			t.core.limits.maxKeyMembers()).in(t.coll.Name, ""))
	}
	for _, k := range t.keys {
		k.clear()
	}
	t.flushed = true
}
