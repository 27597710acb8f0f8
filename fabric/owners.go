package fabric

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// Some things belong to one location at a time: the right to write a strong document, the right to give a document a unique
// value. Who owns what is data of the fabric itself, in the collection _owners, so it changes by ordinary log entries and
// needs no messages of its own:
//
//	t:THING    {"to": ORIGIN}                                 who was given the thing; without a document it is with the
//	                                                          location that declared the promise (schema.Promises.Owner)
//	a:ASK      {"at": ORIGIN, "age": TIME, "until": MS, "things": [THING, ...]}    a location asks for things
//	h:ORIGIN   {"to": ORIGIN}                                 the heir of a closed incarnation
//
// Three rules keep each thing with one location at most, without leases, votes or clocks.
//
//  1. Only the owner gives a thing away, by an entry in its own log, and stops with that entry. The new owner begins when it
//     has applied it. So it has also applied all that former owners did with the thing.
//  2. A closed incarnation has one heir, the anchor that closed it, which names itself in an entry after the final end.
//  3. Whoever owns what others ask for gives it to the oldest request. A request of its own counts like those of others, so
//     two transactions that want the same things never wait for each other: the older one gets them all.
//
// A thing is used when a transaction is sequenced, and at no other moment. The document that says who owns it is among what the
// transaction has read, so a thing that was given away in between makes it stale.

// OwnersCollection holds who owns what. It comes with the first promise that is declared.
const OwnersCollection = "_owners"

// thing is what one location owns at a time. Its identity is a hash: things that share one merely share an owner.
type thing struct {
	collection *schema.Collection
	kind       byte // thingDocument, ...
	hash       uint64
}

const (
	thingDocument   = 'd' // the home of one document
	thingCollection = 'c' // the home of all documents of a collection
	thingValue      = 'v' // the right to use a unique value
)

func thingOf(c *schema.Collection, kind byte, identity []byte) thing {
	return thing{c, kind, xxhash.Sum64(identity)}
}

// name is the thing as asks and documents of _owners have it. Two locations may declare promises on one collection before they
// hear of each other, each as its owner. So the owner is part of the name: once the declarations have merged, what the other one
// gave away means nothing.
func (t thing) name() string {
	return fmt.Sprintf("%s:%d:%d:%c%016x", t.collection.StoredName(), t.collection.Generation, t.collection.Promises.Owner, t.kind, t.hash)
}

// thingNamed reads a name.
func thingNamed(s *schema.Schema, name string) (t thing, ok bool) {
	parts := strings.Split(name, ":")
	if len(parts) != 4 || len(parts[3]) != 17 {
		return t, false
	}
	id := schema.Identity{Name: parts[0]}
	var owner clock.Origin
	if _, err := fmt.Sscanf(parts[1]+" "+parts[2]+" "+parts[3][1:], "%d %d %x", &id.Generation, &owner, &t.hash); err != nil {
		return t, false
	}
	t.kind = parts[3][0]
	t.collection, ok = s.Identified(id)
	return t, ok && t.collection.Promises.Owner == owner
}

// homeOf is the thing whose owner alone writes a strong document.
func homeOf(c *schema.Collection, key string) thing {
	if c.Promises.Home == schema.HomeCollection {
		return thingOf(c, thingCollection, nil)
	}
	return thingOf(c, thingDocument, []byte(key))
}

// owners is what is kept in memory of _owners: what is asked for, and who inherited.
type owners struct {
	mu    sync.Mutex
	space []byte // of its documents in the store, nil before the collection exists
	asks  map[string]ask
	heirs map[clock.Origin]clock.Origin
	// reserved are unique values that some location may use, by name.
	reserved map[string]bool
	busy     map[string]keeping // homes that this location does not give away, by name
	wake     chan struct{}      // has room for one: something has changed
	// unconfirmed is set from the start until another member has answered (restart.go).
	unconfirmed atomic.Bool
	// live has the keys of the asks for which a commit of this process waits. Other asks of this location are from before a restart,
	// or could not be taken back: they hold nothing up, and prepareAnswers removes them.
	live map[string]bool
}

// await notes that a commit of this process waits for an ask.
func (o *owners) await(key string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.live == nil {
		o.live = map[string]bool{}
	}
	o.live[key] = true
}

// abandon notes that no commit waits for an ask any more.
func (o *owners) abandon(key string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.live, key)
}

// awaited says whether a commit of this process waits for an ask.
func (o *owners) awaited(key string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.live[key]
}

// ask is a location's request for things.
type ask struct {
	key    string
	at     clock.Origin
	age    uint64 // the oldest is served first
	until  int64  // wall time in milliseconds from which on nobody waits any more
	things []string
	wishes []wish // for rights of bounded counters, see gifts.go
}

func (a ask) before(b ask) int {
	if a.age != b.age {
		return cmpUint(a.age, b.age)
	}
	return strings.Compare(a.key, b.key)
}

func cmpUint(a, b uint64) int {
	if a < b {
		return -1
	}
	return 1
}

// follow begins to know the collection once it exists.
func (o *owners) follow(c *Core) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	in, ok := c.schema.Collection(OwnersCollection)
	if !ok || o.space != nil {
		return nil
	}
	o.space, o.asks, o.heirs, o.reserved = c.keys.DocumentSpace(in.Number), map[string]ask{}, map[clock.Origin]clock.Origin{}, map[string]bool{}
	return each(c.db, o.space, layout.End(o.space), func(key, record []byte) error {
		if o.saw(string(key[len(o.space):]), record); len(o.asks) > 0 {
			o.stir()
		}
		return nil
	})
}

// wrote tells of a key that was written, nil for a deleted one.
func (o *owners) wrote(key, record []byte) {
	if o.space == nil || !bytes.HasPrefix(key, o.space) { // space only changes where this is called
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.saw(string(key[len(o.space):]), record)
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

func (o *owners) saw(key string, record []byte) {
	kind, rest, _ := strings.Cut(key, ":")
	var doc value.Value
	if record != nil && !codec.RecordHidden(record) {
		doc, _ = value.Parse(codec.RecordText(record), storedLimits)
	}
	switch kind {
	case "t":
		if at := strings.LastIndexByte(rest, ':') + 1; at < len(rest) && rest[at] == thingValue {
			if o.reserved[rest] = !doc.IsNull(); doc.IsNull() {
				delete(o.reserved, rest)
			}
		}
	case "a":
		if doc.IsNull() {
			delete(o.asks, key)
			delete(o.live, key)
			return
		}
		o.asks[key] = askOf(key, doc)
	case "h":
		var from clock.Origin
		if _, err := fmt.Sscanf(rest, "%d", &from); err == nil && !doc.IsNull() {
			o.heirs[from] = originIn(doc, "to")
		}
	}
}

func askOf(key string, doc value.Value) ask {
	number := func(name string) uint64 {
		v, _ := doc.Get(name)
		n, _ := v.Int64()
		return uint64(n)
	}
	a := ask{key: key, at: clock.Origin(number("at")), age: number("age"), until: int64(number("until"))}
	things, _ := doc.Get("things")
	for _, name := range things.Items() {
		a.things = append(a.things, name.Str())
	}
	a.wishes = wishesIn(doc)
	return a
}

func (a ask) document() value.Value {
	things := make([]value.Value, len(a.things))
	for i, name := range a.things {
		things[i] = value.String(name)
	}
	doc := value.Object(value.Member{Name: "at", Value: value.Int(int64(a.at))}, value.Member{Name: "age", Value: value.Int(int64(a.age))},
		value.Member{Name: "until", Value: value.Int(a.until)}, value.Member{Name: "things", Value: value.Array(things...)})
	if len(a.wishes) == 0 {
		return doc
	}
	rights := make([]value.Value, len(a.wishes))
	for i := range a.wishes {
		rights[i] = a.wishes[i].value()
	}
	return doc.With("rights", value.Array(rights...))
}

func originIn(doc value.Value, name string) clock.Origin {
	v, _ := doc.Get(name)
	n, _ := v.Int64()
	return clock.Origin(n)
}

// values lists the unique values that some location may use.
func (o *owners) values() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return sortedKeys(o.reserved)
}

// open lists what is asked for, oldest first.
func (o *owners) open() []ask {
	o.mu.Lock()
	defer o.mu.Unlock()
	out := make([]ask, 0, len(o.asks))
	for _, a := range o.asks {
		out = append(out, a)
	}
	slices.SortFunc(out, ask.before)
	return out
}

// heir is who decides for an origin: itself, or once it is closed the one that inherited, which may be closed too.
func (o *owners) heir(of clock.Origin) clock.Origin {
	o.mu.Lock()
	defer o.mu.Unlock()
	for range len(o.heirs) + 1 {
		next, closed := o.heirs[of]
		if !closed {
			break
		}
		of = next
	}
	return of
}

// ownerKey is where _owners says who was given a thing.
func ownerKey(c *Core, s *schema.Schema, name string) []byte {
	in, ok := s.Collection(OwnersCollection)
	if !ok {
		return nil
	}
	return c.keys.Document(nil, in.Number, "t:"+name)
}

// owner says who owns a thing as of a record of _owners.
func (o *owners) owner(t thing, record []byte) (at clock.Origin, given bool) {
	if at = t.collection.Promises.Owner; record != nil && !codec.RecordHidden(record) {
		doc, _ := value.Parse(codec.RecordText(record), storedLimits)
		if to := originIn(doc, "to"); to != 0 {
			at, given = to, true
		}
	}
	return o.heir(at), given
}

// HomeOf tells which location alone writes a document now, as far as is known here; 0 when every location does.
func HomeOf(c *Core, collection, key string) (clock.Origin, error) {
	state := c.state.Load()
	in, ok := state.schema.Collection(collection)
	if !ok || !in.Promises.Strong() {
		return 0, nil
	}
	home := homeOf(in, key)
	okey := ownerKey(c, state.schema, home.name())
	if okey == nil {
		return c.owners.heir(in.Promises.Owner), nil
	}
	record, _, err := c.db.Get(okey)
	if err != nil {
		return 0, err
	}
	o, _ := c.owners.owner(home, record)
	return o, nil
}

// joined says whether an origin takes part and may still write.
func joined(members member.Table, o clock.Origin) bool {
	return members.StateOf(o) == member.Joined
}

// ownersFor creates _owners together with the first promise.
func ownersFor(s *schema.Schema, w *Write) []Write {
	extra, _ := w.Document.Get("extra")
	promises, _ := extra.Get(schema.ExtraPromises)
	_, exists := s.Collection(OwnersCollection)
	if promises.Str() == "" && !schema.HasRights(extra) || exists {
		return nil
	}
	spec := CollectionSpec{Name: OwnersCollection, Type: DocumentCollection, Model: "DOC", System: true}
	generation := s.Newest(OwnersCollection) + 1
	return []Write{NewWrite(Insert, schema.Replicated, schema.Key(OwnersCollection, generation), schema.DocumentOf(spec, generation, nil))}
}
