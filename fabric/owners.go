package fabric

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"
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

// Locations normally accept writes independently and merge them later. That cannot keep two of them from registering the same
// e-mail address, nor make a document linearizable ("strong"). A collection that declares such a constraint (schema.Promises) needs
// exclusive rights, here called resources: the right to use a unique value, and the right to write a strong document (its "home").
// A location that lacks a resource writes a request, waits for the owner to transfer the resource, and then commits.
//
// Requests and transfers are documents in the collection _owners. They replicate through each location's log like any other write,
// and need no protocol of their own:
//
//	t:RESOURCE {"to": ORIGIN}  the owner; without a document it is the location that declared the constraint
//	a:REQUEST  {"at": ORIGIN, "age": TIME, "until": MS, "things": [RESOURCE, ...]}  an ownership request
//	h:ORIGIN   {"to": ORIGIN}  the successor, which inherits the resources of a departed replica
//
// An ORIGIN is a replica ID. It is retired when its location leaves or is evicted; a location that rejoins gets a new one.
//
// Three rules give each resource at most one owner, without leases, votes or clocks.
//
//  1. Only the owner transfers a resource, by an entry in its own log, and it stops using the resource with that entry. The new
//     owner starts when it has applied the entry, and with it all writes of earlier owners.
//  2. A departed replica has one successor: the membership coordinator that removed it. The coordinator names
//     itself in an entry once it has applied that replica's complete log.
//  3. An owner grants a resource to the oldest request, its own requests included. So two transactions that need the same
//     resources cannot deadlock: the older one gets them all.
//
// A transaction uses a resource only at the moment when it takes its place in the local commit order. Its read set includes the
// ownership document, so it fails optimistic validation if the resource was transferred after that read.

// OwnersCollection records the owner of each resource. The first declared constraint creates it.
const OwnersCollection = "_owners"

// resource is something that one location owns at a time. A hash identifies it; a collision only makes two resources share an
// owner.
type resource struct {
	collection *schema.Collection
	kind       byte // one of the constants below
	hash       uint64
}

const (
	documentHome     = 'd' // the right to write one document
	collectionHome   = 'c' // the right to write all documents of a collection
	uniqueValueRight = 'v' // the right to use a unique value
)

func newResource(c *schema.Collection, kind byte, identity []byte) resource {
	return resource{c, kind, xxhash.Sum64(identity)}
}

// name identifies the resource in _owners. Two locations can declare constraints on one collection concurrently, each as the initial
// owner, and only one of them stays the owner. The name includes the declarer, so the loser's transfers then have no effect.
func (t resource) name() string {
	return fmt.Sprintf("%s:%d:%d:%c%016x", t.collection.StoredName(), t.collection.Generation, t.collection.Promises.Owner, t.kind, t.hash)
}

// parseResource is the inverse of resource.name. It fails for names of a dropped collection or of an earlier owner.
func parseResource(s *schema.Schema, name string) (t resource, ok bool) {
	parts := strings.Split(name, ":")
	if len(parts) != 4 || len(parts[3]) != 17 {
		return t, false
	}
	generation, generationErr := strconv.ParseUint(parts[1], 10, 32)
	owner, ownerErr := strconv.ParseUint(parts[2], 10, 64)
	hash, hashErr := strconv.ParseUint(parts[3][1:], 16, 64)
	if cmp.Or(generationErr, ownerErr, hashErr) != nil {
		return t, false
	}
	t.kind, t.hash = parts[3][0], hash
	t.collection, ok = s.Identified(schema.Identity{Name: parts[0], Generation: uint32(generation)})
	return t, ok && uint64(t.collection.Promises.Owner) == owner
}

// homeResource returns the resource whose owner alone may write a strong document.
func homeResource(c *schema.Collection, key string) resource {
	if c.Promises.Home == schema.HomeCollection {
		return newResource(c, collectionHome, nil)
	}
	return newResource(c, documentHome, []byte(key))
}

// ownershipTable is the part of _owners that stays in memory: open requests, successors and reserved unique values.
type ownershipTable struct {
	mu         sync.Mutex
	space      []byte // key prefix of _owners; nil until the collection exists
	requests   map[string]ownershipRequest
	successors map[clock.Origin]clock.Origin
	// reserved holds the names of the unique values that have been granted to some location.
	reserved map[string]bool
	pins     map[string]*homePin // write rights that this location refuses to transfer, by name
	wake     chan struct{}       // wakes the goroutine that grants requests; capacity 1
	// unconfirmed is set after a start until another member has answered. This location may have been evicted while it was down,
	// and have lost its resources to a successor (restart.go).
	unconfirmed atomic.Bool
	// live holds the keys of the requests on which a commit of this process waits. This location's other requests date from
	// before a restart or could not be withdrawn. They block nothing, and prepareGrants removes them.
	live map[string]bool
}

// markLive records that a commit of this process waits on a request.
func (o *ownershipTable) markLive(key string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.live == nil {
		o.live = map[string]bool{}
	}
	o.live[key] = true
}

// abandon records that no commit waits on a request any more.
func (o *ownershipTable) abandon(key string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.live, key)
}

// isLive reports whether a commit of this process waits on a request.
func (o *ownershipTable) isLive(key string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.live[key]
}

// ownershipRequest is a location's request for resources, and for escrow: a share of the amount by which a bounded counter may change.
type ownershipRequest struct {
	key        string
	requester  clock.Origin
	createdAt  uint64 // hybrid clock time; the oldest request is served first
	deadlineMs int64  // wall time in milliseconds at which the requester stops waiting
	resources  []string
	escrow     []escrowRequest // see escrowtransfer.go
}

func (a ownershipRequest) compare(b ownershipRequest) int {
	return cmp.Or(cmp.Compare(a.createdAt, b.createdAt), strings.Compare(a.key, b.key))
}

// load reads _owners from the store. It does nothing if the collection does not exist yet or is already loaded.
func (o *ownershipTable) load(c *Core) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	coll, ok := c.schema.Collection(OwnersCollection)
	if !ok || bytes.Equal(o.space, c.keys.DocumentSpace(coll.Number)) { // another one was a user's, which the upgrade has renamed
		return nil
	}
	o.space, o.requests, o.successors, o.reserved = c.keys.DocumentSpace(coll.Number), map[string]ownershipRequest{}, map[clock.Origin]clock.Origin{}, map[string]bool{}
	return each(c.db, o.space, layout.End(o.space), func(key, record []byte) error {
		if o.applyLocked(string(key[len(o.space):]), record); len(o.requests) > 0 {
			o.notify()
		}
		return nil
	})
}

// observe updates the table for a write, in commit order. A nil record is a deletion.
func (o *ownershipTable) observe(key, record []byte) {
	if o.space == nil || !bytes.HasPrefix(key, o.space) { // only the calling goroutine changes space
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.applyLocked(string(key[len(o.space):]), record)
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

func (o *ownershipTable) applyLocked(key string, record []byte) {
	kind, rest, _ := strings.Cut(key, ":")
	var doc value.Value
	if record != nil && !codec.RecordHidden(record) {
		doc, _ = value.Parse(codec.RecordText(record), storedLimits)
	}
	switch kind {
	case "t": // a transfer; only those of unique values are kept in memory
		if at := strings.LastIndexByte(rest, ':') + 1; at < len(rest) && rest[at] == uniqueValueRight {
			if o.reserved[rest] = !doc.IsNull(); doc.IsNull() {
				delete(o.reserved, rest)
			}
		}
	case "a": // a request
		if doc.IsNull() {
			delete(o.requests, key)
			delete(o.live, key)
			return
		}
		o.requests[key] = decodeOwnershipRequest(key, doc)
	case "h": // a successor
		var from clock.Origin
		if _, err := fmt.Sscanf(rest, "%d", &from); err == nil && !doc.IsNull() {
			o.successors[from] = originIn(doc, "to")
		}
	}
}

func decodeOwnershipRequest(key string, doc value.Value) ownershipRequest {
	number := func(name string) uint64 {
		v, _ := doc.Get(name)
		n, _ := v.Int64()
		return uint64(n)
	}
	a := ownershipRequest{key: key, requester: clock.Origin(number("at")), createdAt: number("age"), deadlineMs: int64(number("until"))}
	resources, _ := doc.Get("things")
	for _, name := range resources.Items() {
		a.resources = append(a.resources, name.Str())
	}
	a.escrow = decodeEscrowRequests(doc)
	return a
}

func (a ownershipRequest) document() value.Value {
	resources := make([]value.Value, len(a.resources))
	for i, name := range a.resources {
		resources[i] = value.String(name)
	}
	doc := value.Object(value.Member{Name: "at", Value: value.Int(int64(a.requester))}, value.Member{Name: "age", Value: value.Int(int64(a.createdAt))},
		value.Member{Name: "until", Value: value.Int(a.deadlineMs)}, value.Member{Name: "things", Value: value.Array(resources...)})
	if len(a.escrow) == 0 {
		return doc
	}
	rights := make([]value.Value, len(a.escrow))
	for i := range a.escrow {
		rights[i] = a.escrow[i].value()
	}
	return doc.With("rights", value.Array(rights...))
}

func originIn(doc value.Value, name string) clock.Origin {
	v, _ := doc.Get(name)
	n, _ := v.Int64()
	return clock.Origin(n)
}

// reservedValues lists the unique values that have been granted to some location.
func (o *ownershipTable) reservedValues() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return sortedKeys(o.reserved)
}

// openRequests lists the open requests, oldest first.
func (o *ownershipTable) openRequests() []ownershipRequest {
	o.mu.Lock()
	defer o.mu.Unlock()
	out := make([]ownershipRequest, 0, len(o.requests))
	for _, a := range o.requests {
		out = append(out, a)
	}
	slices.SortFunc(out, ownershipRequest.compare)
	return out
}

// successor returns the origin that now holds an origin's resources: the last in its chain of successors, or itself if it has none.
func (o *ownershipTable) successor(origin clock.Origin) clock.Origin {
	o.mu.Lock()
	defer o.mu.Unlock()
	for range len(o.successors) + 1 {
		next, closed := o.successors[origin]
		if !closed {
			break
		}
		origin = next
	}
	return origin
}

// ownerKey returns the store key of a resource's ownership document, or nil if _owners does not exist.
func ownerKey(c *Core, s *schema.Schema, name string) []byte {
	coll, ok := s.Collection(OwnersCollection)
	if !ok {
		return nil
	}
	return c.keys.Document(nil, coll.Number, "t:"+name)
}

// owner returns the owner of a resource according to its record in _owners, and whether it got there by a transfer.
func (o *ownershipTable) owner(t resource, record []byte) (at clock.Origin, transferred bool) {
	if at = t.collection.Promises.Owner; record != nil && !codec.RecordHidden(record) {
		doc, _ := value.Parse(codec.RecordText(record), storedLimits)
		if to := originIn(doc, "to"); to != 0 {
			at, transferred = to, true
		}
	}
	return o.successor(at), transferred
}

// Home returns the only location that may write a document, as far as this location knows, or 0 if every location may.
func (ps *Promises) Home(collection, key string) (clock.Origin, error) {
	c := ps.core
	state := c.state.Load()
	coll, ok := state.schema.Collection(collection)
	if !ok || !coll.Promises.Strong() {
		return 0, nil
	}
	home := homeResource(coll, documentWithHome(key))
	ownershipKey := ownerKey(c, state.schema, home.name())
	if ownershipKey == nil {
		return ps.owners.successor(coll.Promises.Owner), nil
	}
	record, _, err := c.db.Get(ownershipKey)
	if err != nil {
		return 0, err
	}
	o, _ := ps.owners.owner(home, record)
	return o, nil
}

// isJoined reports whether an origin is a member that may still write.
func isJoined(members member.Table, o clock.Origin) bool {
	return members.StateOf(o) == member.Joined
}

// createInternal creates a system collection together with the first constraint that needs it.
func createInternal(s *schema.Schema, name string) []Write {
	if _, exists := s.Collection(name); exists {
		return nil
	}
	spec := CollectionSpec{Name: name, Type: DocumentCollection, Model: "DOC", System: true}
	generation := s.Newest(name) + 1
	return []Write{NewWrite(Insert, schema.Replicated, schema.Key(name, generation), schema.DocumentOf(spec, generation, nil))}
}
