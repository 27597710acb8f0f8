package fabric

import (
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/keyindex"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// keyRemovalBytes is what the removal of a member counts against Limits.TruncateBytes.
const keyRemovalBytes = 64

// maxKeyMembers is how many documents one removal by prefix takes, and so how large a container may grow.
func (l *Limits) maxKeyMembers() int64 { return int64(l.TruncateBytes / keyRemovalBytes) }

// keyExpiryGraceMs is how long after its expiry a key can still be written by a transaction that saw it alive, and so how long its
// documents stay. Without it, all commands that share a commit would run again whenever one of their keys expires meanwhile.
const keyExpiryGraceMs = 1000

// keyCollection finds a collection that can hold Redis keys.
func keyCollection(s *schema.Schema, name string) (*schema.Collection, *Error) {
	c, ok := s.Collection(name)
	if !ok || c.Number < schema.FirstNumber {
		return nil, failure(CollectionNotFound, "collection %q does not exist", name).in(name, "")
	}
	if reason := whyNoKeys(c); reason != "" {
		return nil, noKeysError(c, reason)
	}
	return c, nil
}

func noKeysError(c *schema.Collection, reason string) *Error {
	return failure(BadArgument, "the collection cannot hold Redis keys, because it %s: use a plain collection of documents", reason).in(c.Name, "")
}

// whyNoKeys names what rules out all commands on a collection.
func whyNoKeys(c *schema.Collection) string {
	promises := &c.Promises
	switch {
	case !c.HoldsDocuments() || c.Type != schema.DocumentCollection || c.Model == keyValueModel || c.Extra[RetainsOption] != "":
		return "has edges, key-values, points or messages"
	case c.Placement != nil:
		return "is sharded or placed in regions"
	case len(promises.Reference)+len(c.ReferencedBy) > 0:
		return "has references"
	case promises.Strong() && promises.Home != schema.HomeDocument && promises.Home != schema.HomeCollection:
		return "takes the home of each document from a field"
	}
	return ""
}

// checkTakesKeys refuses a write that would bypass a rule of the collection. The rule may be newer than some keys, which can still be
// read and removed, and still expire.
func checkTakesKeys(c *schema.Collection) *Error {
	switch promises := &c.Promises; {
	case c.Expiring():
		return noKeysError(c, "has a ttl index")
	case c.Validator != nil || c.GeneratesKeys || !c.CRDT.Empty():
		return noKeysError(c, "has a schema, generated keys or merge rules")
	case len(promises.Unique)+len(promises.Check)+len(promises.Increasing) > 0, slices.ContainsFunc(c.Indexes, func(x schema.Index) bool { return x.Unique }):
		return noKeysError(c, "has unique values or checks")
	}
	return nil
}

// checkStreamLevel keeps streams from a member that runs the previous release, which could not read their log entries.
func checkStreamLevel(c *Core, coll *schema.Collection) *Error {
	if c.allMembersHaveRepairs() {
		return nil
	}
	// Replication tells the level only a moment after the start, and a sole member has stored none.
	if f := c.promises.fabric; f != nil && f.FeatureLevel() == 0 && len(c.state.Load().members.Counted()) == 1 {
		return nil
	}
	return failure(UpgradeNeeded, "Redis streams need %s at all locations: upgrade them, or wait until all are reachable",
		feature.Release(feature.Repairs)).in(coll.Name, "")
}

// checkTakesStreams refuses the write of a stream that another location could write concurrently. No merge would be right: both could
// make the same id, and a reader would skip the entries that arrive behind its position.
func (t *KeyTx) checkTakesStreams() error {
	if refusal := checkStreamLevel(t.core, t.coll); refusal != nil {
		return refusal
	}
	if t.prepared == nil || t.coll.Local || t.coll.Promises.Strong() || len(t.prepared.seen.members.Counted()) == 1 {
		return nil
	}
	return failure(BadArgument, "Redis streams do not merge between locations: use a strong database, "+
		"which \"selvedge collection create NAME --strong\" makes before its first write").in(t.coll.Name, "")
}

func writableKeyCollection(s *schema.Schema, name string) (*schema.Collection, *Error) {
	c, err := keyCollection(s, name)
	switch {
	case err != nil:
		return nil, err
	case c.Derived:
		return nil, derivedRows(c)
	case c.ReadOnly:
		return nil, readOnlyError(c)
	}
	return c, nil
}

// ReadKeys runs a function on the Redis keys of a collection.
func (v *View) ReadKeys(collection string, run func(*KeyTx) error) error {
	coll, refusal := keyCollection(v.state.schema, collection)
	if refusal != nil {
		return refusal
	}
	t := v.keyTx(coll)
	t.fail(run(t))
	return t.err
}

func (v *View) keyTx(coll *schema.Collection) *KeyTx {
	t := &KeyTx{core: v.core, coll: coll, nowMs: v.wallMs, byWall: v.core.hasStampsAhead(),
		index: keyindex.Index{Reader: v.reader, Keys: v.core.keys, Collection: coll.Number}}
	if !t.byWall {
		// The hybrid clock never goes back, so a key that a commit has found expired stays so.
		t.nowMs = max(t.nowMs, v.state.now.Millis())
	}
	return t
}

// PrepareKeys is like Prepare for a function that reads and writes the Redis keys of a collection.
//
// It reads the store, even under the sequencer's lock. There it can conflict only with writes of the same keys in the open group.
func (c *Core) PrepareKeys(collection string, wallMs int64, run func(*KeyTx) error) (*Prepared, error) {
	p := c.begin(wallMs, false)
	coll, refusal := writableKeyCollection(p.schema, collection)
	if refusal != nil {
		return nil, refusal
	}
	v := c.CommonView(wallMs)
	defer func() { _ = v.Close() }()
	t := v.keyTx(coll)
	t.prepared = p
	t.beginJob()
	if t.fail(run(t)); t.err != nil || p.Lacks() {
		return p, t.err
	}
	return p, t.finish()
}

// beginJob gives the next function that runs in the transaction the limits of a transaction of its own.
func (t *KeyTx) beginJob() {
	limits := &t.core.limits
	t.maxWrites, t.maxBytes, t.maxCleared = t.writes+limits.Writes, t.bytes+limits.BatchBytes, t.cleared+limits.maxKeyMembers()
}

// logsIntent reports whether changes say more about their commands than the previous release can read. Only a merge needs that.
func (t *KeyTx) logsIntent() bool {
	return !t.coll.Local && !t.coll.Promises.Strong() && t.core.allMembersHaveRepairs()
}

func keyHome(digest rediskey.Digest) string {
	return string(rediskey.ID{Key: digest, Type: rediskey.String}.AppendKey(nil))
}

// requireKeyHome is constraintCheck.atHome for a key with all its members.
func requireKeyHome(c constraintCheck, coll *schema.Collection, digest rediskey.Digest) error {
	owned, err := c.require(homeResource(coll, keyHome(digest)))
	if owned && c.promises.owners.unconfirmed.Load() {
		c.p.needs.unconfirmed = true
	}
	return err
}

// finish turns the changes into records, index changes and the log entry.
func (t *KeyTx) finish() error {
	c, p := t.core, t.prepared
	if t.flushed {
		t.fail(t.removeByPrefix(rediskey.Prefix, t.keys...))
	}
	for _, k := range t.keys {
		if k.cleared && !t.flushed {
			t.fail(t.removeByPrefix(keyHome(k.own.id.Key), k))
		}
		p.Reads = append(p.Reads, keyindex.Guard(t.coll.Number, k.own.id.Key))
		if at := k.own.stored.ExpiresMs; !t.byWall && at > t.nowMs && at < rediskey.Never-keyExpiryGraceMs && (p.AliveUntil == 0 || at+keyExpiryGraceMs < p.AliveUntil) {
			p.AliveUntil = at + keyExpiryGraceMs
		}
	}
	t.markClaims()
	writings := make([]writing, 0, t.writes)
	p.docs, p.Puts, p.Changes = slices.Grow(p.docs, t.writes), slices.Grow(p.Puts, t.writes), slices.Grow(p.Changes, t.writes)
	p.Body, p.Keys = slices.Grow(p.Body, t.bytes), slices.Grow(p.Keys, t.writes)
	for _, k := range t.keys {
		k.own.change.Restarts = k.restarted && t.logsIntent()
		k.markDecision()
		for _, d := range k.changed {
			if d.isLogged() {
				writings = append(writings, t.writingOf(d))
				w := &writings[len(writings)-1]
				w.redis.head, p.docs = k.stored, append(p.docs, w)
			}
		}
	}
	if t.err != nil {
		return t.err
	}
	if err := c.prepareInto(p, Transaction{}); err != nil {
		return err
	}
	p.Counts = sumCounts(p.Counts)
	if err := t.releaseHomes(); err != nil {
		return err
	}
	if len(p.Body) > 0 {
		markShared(p) // salvage treats each document alone, as merging does
		markUnstable(p)
	}
	p.Quiet = t.validates && p.Empty()
	return nil
}

// isLogged is false for a document that the transaction has both added and removed.
func (d *keyDocument) isLogged() bool { return d.record != nil || d.change.Writes() }

func (t *KeyTx) writingOf(d *keyDocument) writing {
	w := writing{collection: t.coll, key: string(d.storeKey[documentKeyOffset:]), dkey: d.storeKey, dirty: true,
		redis: redisWrite{change: &d.change, document: d}}
	t.fail(w.before(d.record))
	w.existed = w.stored
	if d.record != nil && !codec.RecordSettled(d.record) { // folding may rewrite it meanwhile, and forget its note
		t.prepared.Reads = append(t.prepared.Reads, guard(d.storeKey))
	}
	return w
}

// redisWrite is the part of a writing that concerns the document of a Redis key.
type redisWrite struct {
	change   *rediskey.Change // of a local transaction; nil for any other document
	document *keyDocument     // nil unless its entries in the index are known
	head     *keyindex.Head   // see keyindex.Change
	stampAt  [1]int           // saves an allocation for the offsets of a uniform record
	byPrefix bool             // a removal by prefix stands for the change in the log
	finished bool
	purged   bool // nothing need be kept of the record
	cleared  bool // it is purged with its range
}

// finishKey is Core.finish for the document of a Redis key.
func finishKey(c *Core, p *Prepared, d *writing) error {
	if d.redis.finished {
		return nil
	}
	stamps, err := encodeKey(c, p, d)
	if err != nil {
		return err
	}
	p.noteUnstableKey(d)
	ops := []crdt.Op{crdt.KeyOp(d.redis.change)}
	d.text, d.changed = codec.RecordText(d.record), true
	d.value = value.LazyObject(d.text)
	var touched clock.Stamp
	touched, d.hash = codec.RecordRev(d.record)
	switch {
	case d.redis.byPrefix:
	case d.collection.Local:
		p.Local = d.appendChange(p.Local, ops)
	default:
		p.Body = d.appendChange(p.Body, ops)
	}
	if d.redis.document == nil && !d.redis.byPrefix { // the commands of a commit share one marker
		markUnstable(p)
	}
	if d.redis.document == nil && d.exists && len(d.text) > c.limits.DocumentBytes { // a command has checked its own
		return failure(TooLarge, "the document has %d bytes, at most %d are allowed", len(d.text), c.limits.DocumentBytes).in(d.collection.Name, d.key)
	}
	if err := indexable(p, d, d.value, len(d.text)); err != nil {
		return err
	}
	p.events = p.events || d.collection.EventStream != nil
	change := d.change(p.judgedMs)
	if !d.redis.change.Writes() && d.exists { // a removal of a part keeps the stamp
		change.Stamp = touched
	}
	p.Changes = append(p.Changes, change)
	return c.effects(&p.Prepared, d, stamps, p.wallMs)
}

// encodeKey makes the new record of a document, and returns the offsets of its stamp. A change that replaces everything, as SET and HSET
// do, needs neither the old state nor a merge.
func encodeKey(c *Core, p *Prepared, d *writing) (stamps []int, err error) {
	if content, replaces := d.redis.change.Replacement(); replaces && (d.old == nil || codec.RecordQuiet(d.old)) {
		d.record, d.redis.stampAt[0] = codec.UniformKeyRecord(&content)
		d.exists, d.redis.purged = true, false
		return d.redis.stampAt[:], nil
	}
	doc, err := c.decode(d.old, d.collection, p.seen)
	if err != nil {
		return nil, corrupt(d.dkey, err)
	}
	if _, err := doc.Merge(crdt.Pending, nil, crdt.KeyOp(d.redis.change), nil); err != nil {
		return nil, err
	}
	d.record, stamps = codec.AppendDocumentPending(nil, doc, d.collection.CRDT)
	d.exists, d.redis.purged = doc.Exists(), canPurgeKey(doc, d.collection, p.seen)
	return stamps, nil
}

// canPurgeKey reports whether a document needs no tombstone, because all that can still arrive has seen its writes.
func canPurgeKey(doc *crdt.Document, coll *schema.Collection, state *published) bool {
	return !doc.Exists() && !coll.Linked() && doc.Stable(state.foldable(coll))
}

// errNoRedisMarker asks the commit to call Keys.enable, and to prepare the transaction again.
var errNoRedisMarker = errors.New("the fabric has not had Redis keys yet")

// isKeyWrite reports whether an ordinary write names the document of a Redis key.
func isKeyWrite(w *Write) bool {
	if w.Key != "" {
		return rediskey.IsKey(w.Key)
	}
	key, _ := w.Document.Get("_key")
	return key.Kind() == value.KindString && rediskey.IsKey(key.Str())
}

// prepareKeyWrite serves the writes that bring such a document back whole, or remove it: imports, copies and salvage.
func prepareKeyWrite(c *Core, p *Prepared, collection string, w *Write, position int) *Error {
	key, change, refusal := keyChangeOf(w)
	if refusal != nil {
		return refusal.in(collection, key)
	}
	coll, refusal := writableKeyCollection(p.schema, collection)
	if refusal == nil && change.Writes() {
		refusal = checkTakesKeys(coll)
	}
	if refusal == nil && change.Type == rediskey.Stream {
		refusal = checkStreamLevel(c, coll)
	}
	if refusal != nil {
		return refusal
	}
	if !hasRedisKeys(p.schema) {
		return failure(UpgradeNeeded, "%v", errNoRedisMarker).from(errNoRedisMarker)
	}
	d, err := c.document(p, coll, key, false)
	if id, _ := rediskey.ParseID(key); err == nil && coll.Promises.Strong() {
		err = requireKeyHome(constraintCheck{c, p}, coll, id.Key)
	}
	if err == nil && w.keyChange == nil && w.Op != Insert && !d.dirty {
		err = hideExpiredKey(c, p, d)
	}
	if err != nil {
		return failure(Failed, "reading %s/%s failed", collection, key).from(err)
	}
	if p.Lacks() {
		return nil
	}
	result := pendingResult{doc: d, op: w.Op, old: w.ReturnOld, new: w.ReturnNew, created: !d.exists}
	if w.Op != Insert || !w.IgnoreExisting || !d.exists {
		if refusal := precondition(d, w); refusal != nil {
			return refusal.in(collection, key)
		}
		d.last, d.depth, d.cause = position, max(d.depth, w.Depth), max(d.cause, w.cause)
		if d.exists || d.stored || change.Writes() {
			d.dirty, d.exists, d.redis.change = true, change.Writes(), change
		}
	}
	p.results = append(p.results, result)
	return nil
}

// hideExpiredKey makes a document absent for a write if its key has expired, so that the reply does not show it.
func hideExpiredKey(c *Core, p *Prepared, d *writing) error {
	own, err := c.get(p, d.dkey[:documentKeyOffset+rediskey.KeyChars])
	if atMs := expiryInKeyRecord(own); atMs != 0 && atMs <= p.wallMs {
		d.exists, d.existed = false, false
	}
	return err
}

func keyChangeOf(w *Write) (key string, change *rediskey.Change, _ *Error) {
	named, _ := w.Document.Get("_key")
	if key = w.Key; key == "" {
		key = named.Str()
	}
	change = new(rediskey.Removal())
	if _, ok := rediskey.ParseID(key); !ok || w.Op != Insert && w.Op != Upsert && w.Op != Replace && w.Op != Remove {
		return key, nil, redisKeyError(key)
	}
	if w.keyChange != nil {
		return key, w.keyChange, nil
	}
	if w.Op == Remove {
		return key, change, nil
	}
	fields := slices.DeleteFunc(slices.Clone(w.Document.Members()), func(m value.Member) bool {
		return m.Name == "_id" || m.Name == "_key" || m.Name == "_rev" || m.Value.IsNull() // a table has nulls for the fields of other types
	})
	content, err := rediskey.FromDocument(key, value.Object(fields...))
	if err != nil {
		return key, nil, failure(BadKey, "a _key that begins with ~ is that of a Redis key, and this document is none: %v", err)
	}
	change.Names, change.HasValue, change.Value, change.ExpiresMs = content.Names, content.HasValue, content.Value, content.ExpiresMs
	if !content.Exists() {
		change.ExpiresMs = rediskey.Never
	}
	return key, change, nil
}

func redisKeyError(key string) *Error {
	return failure(BadKey, "character '~' at byte 1 of key %q is not allowed: such documents belong to Redis keys, and Redis commands change them", key)
}
