package fabric

import (
	"cmp"
	"errors"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/keyindex"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// KeyTx is the Redis keys of one collection within one transaction. It implements redis.Keyspace, which describes its methods.
//
// It reads a snapshot, and keeps for each document that it has met what that shows now, and the one change that leads there.
// redisprepare.go makes a commit of these changes.
type KeyTx struct {
	core     *Core
	coll     *schema.Collection
	index    keyindex.Index
	prepared *Prepared // nil if it only reads
	nowMs    int64
	byWall   bool // nowMs ignores the hybrid clock, so the stamp says nothing about expiries
	err      error

	keys      []*redisKey
	byName    map[string]*redisKey // indexes keys once there are many
	flushed   bool                 // all stored keys are removed
	validates bool                 // it is sequenced even without writes, to compare what it has read
	writes    int                  // changed documents
	bytes     int                  // of the names and values that it has written
	cleared   int64                // members that it removes by their prefix
	// maxWrites, maxBytes and maxCleared are the limits of the current job, since several jobs share a transaction.
	maxWrites, maxBytes int
	maxCleared          int64
	tags                uint32             // list positions made so far
	claims              []rediskey.Content // see Claim
	requested           map[string]bool    // the homes that earlier attempts have lacked, by their names as resources
}

// redisKey is a key that a transaction has met.
type redisKey struct {
	name      string
	own       keyDocument // the string and the expiry
	members   map[memberName]*keyDocument
	changed   []*keyDocument // own and members, in the order of their first change
	lastRead  *keyDocument   // most commands read a member before they write it
	stored    *keyindex.Head // nil until it is read
	added     [rediskey.LastType + 1]int64
	trees     [rediskey.LastType + 1]*keyindex.Tree
	pending   []treeMove // changes of the trees that are not open yet
	cleared   bool       // all stored documents are removed
	restarted bool       // a write has removed it because it had expired
	decided   bool       // see redisdecisions.go
	needHome  bool       // the transaction has asked for its home

	// Room for what most keys need, so that a key takes one allocation.
	storeKeyRoom [documentKeyOffset + rediskey.KeyChars]byte
	changedRoom  [1]*keyDocument
	headRoom     keyindex.Head
}

type memberName struct {
	typ    rediskey.Type
	digest rediskey.Digest
}

type treeMove struct {
	typ      rediskey.Type
	from, to string
}

// keyDocument is the document of a key or of a member.
type keyDocument struct {
	id       rediskey.ID
	storeKey []byte
	record   []byte         // as stored; nil if there is none
	stored   keyindex.Entry // of that record
	now      rediskey.Content
	change   rediskey.Change
	dirty    bool
}

// Err returns the first failure.
func (t *KeyTx) Err() error { return t.err }

func (t *KeyTx) fail(err error) {
	if t.err == nil {
		t.err = err
	}
}

// NowMs implements redis.Keyspace.
func (t *KeyTx) NowMs() int64 { return t.nowMs }

// Random implements redis.Keyspace.
func (t *KeyTx) Random() uint64 { return t.core.random() }

// MaxValueBytes implements redis.Keyspace.
func (t *KeyTx) MaxValueBytes() int { return t.core.limits.DocumentBytes }

func (t *KeyTx) findKey(name string) *redisKey {
	if t.byName != nil {
		return t.byName[name]
	}
	for _, k := range t.keys {
		if k.name == name {
			return k
		}
	}
	return nil
}

// key returns the state of a key, whether it has expired or not.
func (t *KeyTx) key(name string) *redisKey {
	k := t.findKey(name)
	if k == nil {
		k = &redisKey{name: name, cleared: t.flushed}
		k.own.storeKey, k.changed = k.storeKeyRoom[:0], k.changedRoom[:0]
		t.read(k, &k.own, rediskey.ID{Key: rediskey.DigestOf(name), Type: rediskey.String})
		if t.keys = append(t.keys, k); t.byName != nil {
			t.byName[name] = k
		} else if len(t.keys) == indexFrom {
			t.byName = make(map[string]*redisKey, 4*indexFrom)
			for _, known := range t.keys {
				t.byName[known.name] = known
			}
		}
	}
	if t.prepared != nil && !k.needHome && t.coll.Promises.Strong() {
		k.needHome = true
		t.fail(requireKeyHome(constraintCheck{t.core, t.prepared}, t.coll, k.own.id.Key))
	}
	return k
}

// live returns a key, or nil if it has expired.
func (t *KeyTx) live(name string) *redisKey {
	if k := t.key(name); !t.hasExpired(k) && t.err == nil {
		return k
	}
	return nil
}

func (t *KeyTx) hasExpired(k *redisKey) bool {
	return k.own.now.ExpiresMs != 0 && k.own.now.ExpiresMs <= t.nowMs
}

func (t *KeyTx) storeKey(id rediskey.ID) []byte { return t.appendStoreKey(nil, id) }

func (t *KeyTx) appendStoreKey(dst []byte, id rediskey.ID) []byte {
	const room = 64
	if dst == nil {
		dst = make([]byte, 0, room)
	}
	return id.AppendKey(t.core.keys.Document(dst, t.coll.Number, ""))
}

// read loads a document from the snapshot.
func (t *KeyTx) read(k *redisKey, d *keyDocument, id rediskey.ID) {
	d.id, d.storeKey = id, t.appendStoreKey(d.storeKey, id)
	var err error
	if d.record, _, err = t.index.Reader.Get(d.storeKey); err != nil {
		t.fail(err)
	} else if d.now, err = codec.KeyContent(d.record); err != nil {
		t.fail(corrupt(d.storeKey, err))
	}
	if t.prepared != nil {
		d.stored = keyindex.EntryOf(id, &d.now)
	}
	if k.cleared {
		d.now = rediskey.Content{} // the removal by prefix covers it, unless it is written again
	}
}

// document returns the document of a member, or with the type String that of the key.
func (t *KeyTx) document(k *redisKey, typ rediskey.Type, member string) *keyDocument {
	if typ == rediskey.String {
		return &k.own
	}
	return t.member(k, memberName{typ, rediskey.DigestOf(member)})
}

func (t *KeyTx) member(k *redisKey, name memberName) *keyDocument {
	if d := k.members[name]; d != nil {
		return d
	}
	if id := (rediskey.ID{Key: k.own.id.Key, Type: name.typ, Member: name.digest}); k.lastRead == nil || k.lastRead.id != id {
		k.lastRead = new(keyDocument)
		t.read(k, k.lastRead, id)
	}
	return k.lastRead
}

// head returns what the store has of a key, and has not been removed by prefix.
func (t *KeyTx) head(k *redisKey) *keyindex.Head {
	if k.cleared {
		return &keyindex.Head{}
	}
	if k.stored == nil {
		var err error
		k.headRoom, err = t.index.Head(k.own.id.Key)
		t.fail(err)
		k.stored = &k.headRoom
	}
	return k.stored
}

func (t *KeyTx) size(k *redisKey, typ rediskey.Type) int64 {
	return t.head(k).Sizes[typ] + k.added[typ]
}

// typeOf ignores the expiry.
func (t *KeyTx) typeOf(k *redisKey) rediskey.Type {
	if k.own.now.HasValue {
		return rediskey.String
	}
	for typ := rediskey.Hash; typ <= rediskey.LastType; typ++ {
		if t.size(k, typ) > 0 {
			return typ
		}
	}
	return rediskey.None
}

// tree returns the members of a container as the transaction has left them, or nil after a failure.
func (t *KeyTx) tree(k *redisKey, typ rediskey.Type) *keyindex.Tree {
	if k.trees[typ] == nil {
		tree, err := t.index.Tree(k.own.id.Key, typ, t.head(k))
		for _, move := range k.pending {
			if move.typ == typ && err == nil {
				err = tree.Move(move.from, move.to)
			}
		}
		if err != nil {
			t.fail(err)
			return nil
		}
		k.trees[typ] = tree
	}
	return k.trees[typ]
}

// Type implements redis.Keyspace.
func (t *KeyTx) Type(key string) rediskey.Type {
	if k := t.live(key); k != nil {
		return t.typeOf(k)
	}
	return rediskey.None
}

// ExpiresAt implements redis.Keyspace.
func (t *KeyTx) ExpiresAt(key string) int64 {
	if t.Type(key) == rediskey.None {
		return 0
	}
	return t.key(key).own.now.ExpiresMs
}

// Get implements redis.Keyspace.
func (t *KeyTx) Get(key string, typ rediskey.Type, member string) (string, bool) {
	k := t.live(key)
	if k == nil {
		return "", false
	}
	d := t.document(k, typ, member)
	return d.now.Value, d.now.HasValue
}

// Size implements redis.Keyspace.
func (t *KeyTx) Size(key string) int64 {
	if typ := t.Type(key); typ > rediskey.String {
		return t.size(t.key(key), typ)
	}
	return 0
}

// container returns the tree that a key shows, or nil.
func (t *KeyTx) container(key string) (*redisKey, rediskey.Type, *keyindex.Tree) {
	typ := t.Type(key)
	if typ <= rediskey.String {
		return nil, typ, nil
	}
	k := t.key(key)
	return k, typ, t.tree(k, typ)
}

// Rank implements redis.Keyspace.
func (t *KeyTx) Rank(key string, score float64, member string) int64 {
	_, typ, tree := t.container(key)
	if tree == nil {
		return 0
	}
	if typ == rediskey.SortedSet {
		member = rediskey.ScoreKey(score, member)
	}
	rank, err := tree.Rank(member)
	t.fail(err)
	return rank
}

// Range implements redis.Keyspace.
func (t *KeyTx) Range(key string, from int64, reverse bool, visit func(member, value string) bool) {
	k, typ, tree := t.container(key)
	if tree == nil {
		return
	}
	t.fail(tree.Range(from, reverse, func(sortKey string) bool {
		if typ == rediskey.SortedSet {
			if score, member := rediskey.SplitScoreKey(sortKey); score != 0 { // only the document knows the sign of zero
				return visit(member, rediskey.FormatScore(score))
			}
		}
		d := t.member(k, memberName{typ, rediskey.MemberOf(typ, sortKey)})
		if !d.now.HasValue {
			t.fail(corrupt(d.storeKey, errors.New("the index of its Redis key lists it, and it does not exist")))
		}
		return t.err == nil && visit(d.now.Member, d.now.Value)
	}))
}

func (t *KeyTx) mayWrite() bool {
	if t.prepared == nil {
		t.fail(failure(BadArgument, "a transaction that only reads has tried to write a Redis key"))
	}
	return t.err == nil
}

// writable returns a key for a write, without the remains of an expired or absent one. It returns nil after a failure.
func (t *KeyTx) writable(name string) *redisKey {
	k := t.key(name)
	if t.mayWrite() && (t.hasExpired(k) || k.own.record != nil && t.typeOf(k) == rediskey.None) {
		k.restarted = k.restarted || t.hasExpired(k)
		t.remove(k)
	}
	if t.err != nil {
		return nil
	}
	return k
}

// set gives a document its new content. The caller describes the change.
func (t *KeyTx) set(k *redisKey, d *keyDocument, next rediskey.Content) {
	if next.Type != rediskey.None {
		if refusal := checkTakesKeys(t.coll); refusal != nil {
			t.fail(refusal)
		}
	}
	if !d.dirty {
		d.dirty, k.changed = true, append(k.changed, d)
		if t.writes++; t.writes > t.maxWrites {
			t.fail(tooLarge(TransactionLimit, "the command changes more than %d keys and members: use several commands", t.core.limits.Writes))
		}
	}
	if !d.now.Exists() { // other locations may still have what a truncation has hidden
		d.change = rediskey.Removal()
	}
	if typ := d.id.Type; typ != rediskey.String {
		if k.members == nil {
			k.members = map[memberName]*keyDocument{}
		}
		k.members[memberName{typ, d.id.Member}] = d
		k.added[typ] += b2i(next.HasValue) - b2i(d.now.HasValue)
		switch from, to := keyindex.EntryOf(d.id, &d.now).SortKey, keyindex.EntryOf(d.id, &next).SortKey; {
		case from == to:
		case k.trees[typ] != nil:
			t.fail(k.trees[typ].Move(from, to))
		default:
			k.pending = append(k.pending, treeMove{typ, from, to})
		}
	}
	d.now, d.change.Names = next, next.Names
}

// write gives a document a value, and returns the earlier one. The caller describes the change.
func (t *KeyTx) write(key string, typ rediskey.Type, member, value string) (d *keyDocument, before string) {
	if typ == rediskey.Stream {
		t.fail(t.checkTakesStreams())
	}
	k := t.writable(key)
	if k == nil {
		return nil, ""
	}
	d = t.document(k, typ, member)
	next := rediskey.Content{Names: rediskey.Names{Key: key, Type: typ, Member: member}, HasValue: true, Value: value, ExpiresMs: d.now.ExpiresMs}
	if t.fail(t.checkGrowth(k, d, &next)); t.err != nil {
		return nil, ""
	}
	before = d.now.Value
	t.set(k, d, next)
	if at := k.own.now.ExpiresMs; at != 0 { // or a write that survives a concurrent removal would never expire
		t.setExpiry(k, at)
	}
	return d, before
}

func (t *KeyTx) checkGrowth(k *redisKey, d *keyDocument, next *rediskey.Content) error {
	const maxEscape, fieldBytes = 6, 128 // what JSON makes of one byte; the rest of the text
	size, limits := len(next.Key)+len(next.Member)+len(next.Value), &t.core.limits
	if t.bytes += size + fieldBytes; t.bytes > t.maxBytes {
		return tooLarge(TransactionLimit, "the command writes more than %d bytes: use several commands", limits.BatchBytes)
	}
	if size*maxEscape+fieldBytes > limits.DocumentBytes {
		stored := *next
		stored.ExpiresMs = rediskey.Never // an expiry must fit in later
		if size = len(stored.AppendJSON(nil)); size > limits.DocumentBytes {
			return failure(TooLarge, "key and value take %d bytes as a document, and limits.document allows %d", size, limits.DocumentBytes)
		}
	}
	if next.Type != rediskey.String && !d.now.HasValue && t.size(k, next.Type) >= limits.maxKeyMembers() {
		return tooLarge(TruncateLimit, "the key has %d members, and no more can be removed at once: use several keys, or raise limits.truncate", limits.maxKeyMembers())
	}
	return nil
}

// Put implements redis.Keyspace.
func (t *KeyTx) Put(key string, typ rediskey.Type, member, value string) {
	t.put(key, typ, member, value, rediskey.Always)
}

// PutScore implements redis.Keyspace.
func (t *KeyTx) PutScore(key, member, score string, condition rediskey.Condition) {
	if condition != rediskey.Always && !t.logsIntent() {
		condition = rediskey.Always
	}
	t.put(key, rediskey.SortedSet, member, score, condition)
}

func (t *KeyTx) put(key string, typ rediskey.Type, member, value string, condition rediskey.Condition) {
	if d, _ := t.write(key, typ, member, value); d != nil {
		d.change.Clear, d.change.HasValue, d.change.Value, d.change.Condition, d.change.Increment = true, true, value, condition, ""
	}
}

// Increment implements redis.Keyspace.
func (t *KeyTx) Increment(key string, typ rediskey.Type, member, result string) {
	// A sum has no infinity and no negative zero.
	if before, found := t.Get(key, typ, member); found && !rediskey.IsNumber(before) || !rediskey.IsNumber(result) || result == "-0" {
		t.Put(key, typ, member, result)
	} else if d, before := t.write(key, typ, member, result); d != nil {
		d.change.Increment = rediskey.Add(cmp.Or(d.change.Increment, "0"), rediskey.Subtract(result, cmp.Or(before, "0")))
	}
}

// Insert implements redis.Keyspace.
func (t *KeyTx) Insert(key string, index int64, value string) {
	k := t.writable(key)
	if k == nil {
		return
	}
	tree := t.tree(k, rediskey.List)
	if tree == nil {
		return
	}
	var neighbours [2]string
	for i := range neighbours {
		t.fail(tree.Range(index-1+int64(i), false, func(position string) bool {
			neighbours[i] = position
			return false
		}))
	}
	// Every commit moves the hybrid clock, and of two writers of a key that saw the same time only one commits.
	t.tags++
	tag := rediskey.Tag{uint64(t.prepared.seen.now.Next()), uint64(t.tags)<<32 | uint64(t.prepared.seen.self)}
	t.Put(key, rediskey.List, rediskey.Between(neighbours[0], neighbours[1], tag), value)
}

// SetExpiry implements redis.Keyspace.
func (t *KeyTx) SetExpiry(key string, atMs int64) {
	if k := t.writable(key); k != nil && t.typeOf(k) != rediskey.None {
		if t.fail(t.checkExtension(k, atMs)); t.err == nil {
			t.setExpiry(k, min(atMs, rediskey.Never-1))
		}
	}
}

// checkExtension refuses a later expiry whose stamp would lie after the current one, because the anchor may remove the key before
// the write arrives. A new value survives that removal.
func (t *KeyTx) checkExtension(k *redisKey, atMs int64) error {
	if !t.byWall || t.coll.Local || t.coll.Promises.Strong() || k.own.change.HasValue {
		return nil
	}
	if old := k.own.now.ExpiresMs; old == 0 || old > t.prepared.judgedMs || atMs != 0 && atMs <= old {
		return nil
	}
	return failure(ReadOnly, "a wrong clock has left the timestamps of this location after the expiry of the key: extend it at another location")
}

func (t *KeyTx) setExpiry(k *redisKey, atMs int64) {
	next := k.own.now
	next.Names, next.ExpiresMs = rediskey.Names{Key: k.name, Type: rediskey.String}, atMs
	t.set(k, &k.own, next)
	k.own.change.ClearExpiry, k.own.change.ExpiresMs = true, cmp.Or(atMs, rediskey.Never)
}

// Remove implements redis.Keyspace.
func (t *KeyTx) Remove(key string, typ rediskey.Type, member string) bool {
	if t.live(key) == nil {
		return false
	}
	k := t.writable(key)
	if k == nil {
		return false
	}
	d := t.document(k, typ, member)
	if !d.now.HasValue {
		return false
	}
	if t.removeDocument(k, d); t.size(k, typ) == 0 {
		t.remove(k) // its expiry, and the types that it has hidden
	}
	return true
}

// Delete implements redis.Keyspace.
func (t *KeyTx) Delete(key string) bool {
	if t.Type(key) == rediskey.None {
		return false
	}
	if k := t.writable(key); k != nil {
		t.remove(k)
	}
	return true
}

func (t *KeyTx) removeDocument(k *redisKey, d *keyDocument) {
	t.set(k, d, rediskey.Content{})
	d.change = rediskey.Removal()
}

// maxListedRemovals is how many members a removal names in the log. It removes more by their prefix.
const maxListedRemovals = 1000

// remove removes all documents of a key.
func (t *KeyTx) remove(k *redisKey) {
	if k.own.record != nil || k.own.dirty {
		t.removeDocument(k, &k.own)
	}
	members := int64(0)
	for typ := rediskey.Hash; typ <= rediskey.LastType; typ++ {
		members += t.size(k, typ)
	}
	if members > int64(min(maxListedRemovals, t.core.limits.Writes/2)) {
		if t.cleared += members; t.cleared > t.maxCleared && t.cleared > members { // merges can make one key larger
			t.fail(tooLarge(TruncateLimit, "the command removes more than %d members: use several commands", t.core.limits.maxKeyMembers()))
		}
		if k.decided {
			t.listOneRemoval(k)
		}
		k.clear()
		return
	}
	var listed []*keyDocument
	for typ := rediskey.Hash; typ <= rediskey.LastType; typ++ {
		if t.size(k, typ) > 0 && t.tree(k, typ) != nil {
			t.fail(k.trees[typ].Range(0, false, func(sortKey string) bool {
				listed = append(listed, t.member(k, memberName{typ, rediskey.MemberOf(typ, sortKey)}))
				return true
			}))
		}
	}
	for _, d := range listed {
		t.removeDocument(k, d)
	}
}

// clear removes all documents of a key by their prefix.
func (k *redisKey) clear() {
	for _, d := range k.changed {
		d.now, d.change = rediskey.Content{}, rediskey.Removal()
	}
	k.own.now, k.cleared, k.pending, k.lastRead = rediskey.Content{}, true, nil, nil
	clear(k.added[:])
	clear(k.trees[:])
}
