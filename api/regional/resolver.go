package regional

import (
	"cmp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// Resolver finds where the rows of one request are stored, so that the request can be routed there.
//
// Some rows may be stored only at certain locations, such as those in the EU. They live in a region: a separate fabric at those
// locations (its members), attached to a parent fabric. A "placed" collection is partitioned among regions by a rule, its Placement:
// by a field, by a hash, or by where each row is written (Placement.Here). A "global" collection keeps its rows in the parent.
type Resolver struct {
	Regions         []Info
	ListErr         error  // set if Regions may be incomplete; only global collections resolve then
	Location        string // the location that received the request from the client
	RequestedRegion string // the region that the request names, or ""
	// Placement returns the placement of a collection, which is nil for a global one. ok is false if the caller has no such collection.
	Placement func(collection string) (p *region.Placement, ok bool)
	// Search, unless nil, returns the shard that has a row with a bare key, or "".
	Search func(collection, key string) (string, error)

	fallback string // the region of the earlier steps of a batch, which may have inserted the row
}

// Find returns a region of the fabric.
func (r Resolver) Find(name string) (Info, error) {
	if r.ListErr != nil {
		return Info{}, r.ListErr
	}
	return call.Find(r.Regions, name)
}

// OfExistingRow returns the region of a stored row, which its key determines: eu:ana is in the region eu.
func (r Resolver) OfExistingRow(p *region.Placement, key string) (string, error) {
	name, err := p.RegionOfKey(StoredKey(p, key))
	if err != nil {
		return "", errcode.Wrap(errcode.BadKey, err)
	}
	return name, r.check(name)
}

// OfKey is OfExistingRow that also takes a bare key where a field chooses the shard. If no shard has the row, the first one says so.
func (r Resolver) OfKey(collection string, p *region.Placement, key string) (name string, err error) {
	if p.ShardBy == region.KeyField || !p.IsBare(key) || r.Search == nil {
		return r.OfExistingRow(p, key)
	}
	if name = r.RequestedRegion; name == "" {
		name, err = r.Search(collection, key)
	}
	return cmp.Or(name, r.fallback, region.ShardName(1, p.Shards)), err
}

// OfNewRow returns the region of a new document. The key may be empty.
func (r Resolver) OfNewRow(p *region.Placement, key string, doc value.Value) (string, error) {
	if FitsAnyShard(p, key, doc) {
		name := cmp.Or(r.RequestedRegion, ShardOfContent(p, doc))
		return name, r.check(name)
	}
	name, err := p.Target(key, doc)
	if _, present := doc.Get(p.Field()); err != nil && !present && (key == "" || p.Field() != region.KeyField) {
		return "", missingField(p.Field(), doc)
	}
	return r.checkOrDefault(p, name, err)
}

func missingField(field string, doc value.Value) error {
	hint := ""
	for _, m := range doc.Members() {
		if strings.EqualFold(m.Name, field) {
			hint = "; it has " + errcode.Quote(m.Name) + ", which differs in case"
		}
	}
	return errcode.Fail(errcode.BadDocument, "the document lacks the field %s, which chooses its region%s", errcode.Quote(field), hint).
		WithTitle("the document has no region").WithHelp("Set the field that the message names.")
}

// OfValue returns the region of a message or time-series point, given the value of its partitioning field.
func (r Resolver) OfValue(p *region.Placement, v value.Value) (string, error) {
	name, err := p.RegionOfValue(v)
	if err != nil && p.Field() == region.KeyField {
		return "", errcode.Wrap(errcode.BadDocument, err).WithHelp("Begin the `key` of the message with its region, as in `eu:ana`.")
	}
	return r.checkOrDefault(p, name, err)
}

// checkOrDefault checks the region that a placement has chosen. If it chose none, the row goes to r.RequestedRegion, or else to the first of
// localRegions.
func (r Resolver) checkOrDefault(p *region.Placement, name string, err error) (string, error) {
	if err != nil {
		return "", errcode.Wrap(errcode.BadDocument, err)
	}
	if name = cmp.Or(name, r.RequestedRegion); name != "" {
		return name, r.check(name)
	}
	if r.ListErr != nil {
		return "", r.ListErr
	}
	if local := r.localRegions(p); len(local) > 0 {
		return local[0], nil
	}
	return "", errcode.Fail(errcode.WrongScope, "the collection keeps rows where they are written, and location %s is in none of its regions (%s)",
		r.Location, strings.Join(p.Here, ", ")).WithHelp("Write at a member of one of these regions, or name one with the policy `forward` in the header `Selvedge-Region`.")
}

func (r Resolver) check(name string) error {
	if _, err := r.Find(name); err != nil || r.RequestedRegion == "" || r.RequestedRegion == name {
		return err
	}
	return errcode.Fail(errcode.WrongScope, "the row belongs to region %s, but the request or its transaction is for region %s", name, errcode.Quote(r.RequestedRegion))
}

// localRegions returns the regions of p.Here that include r.Location. Here is set for a collection that stores each row in the
// region where it is written.
func (r Resolver) localRegions(p *region.Placement) (names []string) {
	for _, name := range p.Here {
		if info, err := r.Find(name); err == nil && slices.Contains(info.Locations, r.Location) {
			names = append(names, name)
		}
	}
	return names
}

// OfCollection returns the region of a request about a whole collection: the one that the request names, or else the only
// region of Placement.Here of which r.Location is a member.
func (r Resolver) OfCollection(collection string, p *region.Placement) (string, error) {
	if r.RequestedRegion != "" {
		return r.RequestedRegion, nil
	}
	if r.ListErr != nil {
		return "", r.ListErr
	}
	if local := r.localRegions(p); len(local) == 1 {
		return local[0], nil
	}
	return "", NeedsRegionError(collection)
}

// NeedsRegionError is the error for a request that runs in the parent but needs the rows of a placed collection.
func NeedsRegionError(collection string) *errcode.Error {
	return errcode.Fail(errcode.WrongScope, "the rows of %s are stored in regions: name one in the header %s (for a transaction, send the header when it begins)",
		errcode.Quote(collection), region.Header).WithHelp("Send the request to a member of that region. " +
		"Commands find a member with `--region`, the Go client with `InRegion`, and the JavaScript client with `inRegion`.")
}

// NotInRegionError is the error for a request in a region about a collection that is stored elsewhere.
func NotInRegionError(collection, name string) *errcode.Error {
	return errcode.Fail(errcode.WrongScope, "%s is not stored in region %s, which the request or its transaction is for", errcode.Quote(collection), name)
}

// OfTransaction returns the region of a transaction, from the collections that it declares.
func (r Resolver) OfTransaction(written, read []string) (string, error) {
	var scope writeScope
	for i, collection := range slices.Concat(written, read) {
		p, ok := r.Placement(collection)
		if !ok || p == nil && i >= len(written) { // every region reads the global collections
			continue
		}
		name, err := "", error(nil)
		if p != nil {
			name, err = r.OfCollection(collection, p)
		}
		if err != nil {
			return "", err
		}
		if err := scope.add(r.RequestedRegion, name, collection); err != nil {
			return "", err
		}
	}
	return cmp.Or(scope.region, r.RequestedRegion), nil
}

// Step is what decides the region of one operation of an atomic batch. Collection and Key may be those of a stream and a message.
type Step struct {
	Kind, Collection, Key string
	Lease                 string // of an ack
	Document              value.Value
}

// OfBatch returns the region of an atomic batch, or "" for the parent.
func (r Resolver) OfBatch(steps []Step) (string, error) {
	var scope writeScope
	acked := "" // a placed stream with an ack; an ack has no key, so the other operations choose its region
	for _, i := range r.decisiveFirst(steps) {
		step := steps[i]
		collection := step.Collection
		p, ok := r.Placement(collection)
		if step.fitsAnyShard(p) && p.Includes(scope.region) {
			continue
		}
		if step.Kind == "ack" && p != nil {
			acked = collection
		} else if ok {
			r.fallback = scope.region
			name, err := r.ofStep(p, step)
			if err = cmp.Or(err, scope.add(r.RequestedRegion, name, collection)); err != nil {
				e := errcode.From(err)
				e.Index = i
				return "", e
			}
		}
	}
	if acked != "" && scope.region == "" {
		p, _ := r.Placement(acked)
		if p == nil || scope.collection != "" {
			return "", NeedsRegionError(acked)
		}
		return r.OfCollection(acked, p)
	}
	return cmp.Or(scope.region, r.RequestedRegion), nil
}

func (s Step) fitsAnyShard(p *region.Placement) bool {
	return (s.Kind == "insert" || s.Kind == "upsert") && FitsAnyShard(p, s.Key, s.Document)
}

// decisiveFirst returns the positions of the steps, with those at the end that can follow the others into any shard.
func (r Resolver) decisiveFirst(steps []Step) []int {
	var decisive, following []int
	for i, step := range steps {
		if p, _ := r.Placement(step.Collection); step.fitsAnyShard(p) {
			following = append(following, i)
		} else {
			decisive = append(decisive, i)
		}
	}
	return append(decisive, following...)
}

func (r Resolver) ofStep(p *region.Placement, s Step) (string, error) {
	if p == nil {
		return "", nil
	}
	switch s.Kind {
	case "publish":
		return r.OfValue(p, value.String(s.Key))
	case "insert", "upsert", "kvset":
		return r.OfNewRow(p, s.Key, s.Document)
	}
	key, _ := s.Document.Get(region.KeyField)
	return r.OfKey(s.Collection, p, cmp.Or(s.Key, key.Str()))
}

// writeScope is the one region that a transaction writes ("" for the parent), with the first collection that has decided it.
type writeScope struct{ region, collection string }

func (s *writeScope) add(requested, name, collection string) error {
	next := writeScope{name, collection}
	switch {
	case requested != "" && name == "":
		return NotInRegionError(collection, requested)
	case s.collection == "":
		*s = next
	case s.region != name:
		return errcode.Fail(errcode.WrongScope, "a transaction writes one region, or only global collections, but this one has %s and %s", s.describe(), next.describe())
	}
	return nil
}

func (s *writeScope) describe() string {
	if s.region == "" {
		return "the global collection " + errcode.Quote(s.collection)
	}
	return errcode.Quote(s.collection) + " in region " + s.region
}
