// Package listing reads and writes a fabric's entry in the directory that all locations share.
//
// # Shape
//
// The document _fabrics/TENANT:NAME:gNUMBER:
//
//	{tenant, name, id, anchor, metadata, locations: {NAME: true, ...}, founders: {ORIGIN: NAME, ...}, dropped: {ORIGIN: true, ...}}
//
// An ORIGIN is the number that a location has as a member of a fabric. The planet is all locations of the installation.
//
// The key is the fabric's id. The number is its generation, which grows when a name is
// reused after the fabric was dropped everywhere. Locations that create one name
// concurrently therefore write the same document. Each adds itself as a founder, and the
// merged document names them all. A drop adds the founders that it has seen to dropped, so a
// concurrent creation survives it.
//
// A fabric that lives at all locations, future ones included, also has {everywhere: true, excluded: {ORIGIN: true, ...}}. Its locations
// are computed by [Listing.Resolve], so a join needs no write that could race with a change of the list.
//
// Earlier versions wrote _fabrics/TENANT:NAME with a random id and no founders. Those
// fabrics keep that form.
//
// # Guarantees
//
// Merging concurrent creations and drops never loses a founder that was not dropped.
// [Identity] never returns the same origin twice within a fabric.
//
// # Not guaranteed
//
// [Identity] may find no free origin.
package listing

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/value"
)

// Listing is a fabric's entry in the directory.
type Listing struct {
	Key              string      // the document's key
	Rev              string      // the document's revision
	Stamp            clock.Stamp // of the document's last write
	Tenant, Name, ID string
	Anchor           string // the location that decides on membership
	Locations        map[string]bool
	Founders         map[clock.Origin]string // the locations that created the fabric, by origin; empty in old documents
	Dropped          map[clock.Origin]bool   // founders whose creation was dropped
	Metadata         value.Value
	Everywhere       bool // it lives at all locations, future ones included

	storedLocations map[string]bool       // the locations in the document
	excluded        map[clock.Origin]bool // exceptions to Everywhere, by origin in the system fabric

	parents, policies value.Value // of a region; see region.go
}

// Key returns the document key, which is also the id, of one generation of a fabric.
func Key(tenant, name string, generation uint64) string {
	return fmt.Sprintf("%s:%s:g%d", tenant, name, generation)
}

// Generation numbers the fabric among those with its name. It is zero if an earlier version
// created the fabric.
func (l Listing) Generation() uint64 {
	n, err := strconv.ParseUint(strings.TrimPrefix(l.Key, l.Tenant+":"+l.Name+":g"), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// Document encodes the listing.
func (l Listing) Document() value.Value {
	locations := make([]value.Member, 0, len(l.Locations))
	for name, listed := range l.Locations {
		if listed {
			locations = append(locations, value.Member{Name: name, Value: value.Bool(true)})
		}
	}
	founders := make([]value.Member, 0, len(l.Founders))
	for o, name := range l.Founders {
		founders = append(founders, value.Member{Name: o.String(), Value: value.String(name)})
	}
	doc := value.Object(
		value.Member{Name: "tenant", Value: value.String(l.Tenant)},
		value.Member{Name: "name", Value: value.String(l.Name)},
		value.Member{Name: "id", Value: value.String(l.ID)},
		value.Member{Name: "anchor", Value: value.String(l.Anchor)},
		value.Member{Name: "locations", Value: value.Object(locations...)},
		value.Member{Name: "founders", Value: value.Object(founders...)},
		value.Member{Name: "metadata", Value: l.Metadata},
	)
	if l.Everywhere {
		return doc.With("everywhere", value.Bool(true))
	}
	return doc
}

// Of decodes a listing.
func Of(key string, doc value.Value) Listing {
	text := func(name string) string { v, _ := doc.Get(name); return v.Str() }
	l := Listing{Key: key, Tenant: text("tenant"), Name: text("name"), ID: text("id"), Anchor: text("anchor"),
		Locations: map[string]bool{}, Founders: map[clock.Origin]string{}, Dropped: map[clock.Origin]bool{}}
	if l.Generation() > 0 {
		l.ID = key
	}
	forEachMember := func(name string, visit func(name string, v value.Value)) {
		object, _ := doc.Get(name)
		for _, m := range object.Members() {
			visit(m.Name, m.Value)
		}
	}
	forEachMember("locations", func(name string, v value.Value) {
		if v.Bool() {
			l.Locations[name] = true
		}
	})
	forEachMember("founders", func(name string, v value.Value) {
		if o, ok := parseOrigin(name); ok {
			l.Founders[o] = v.Str()
		}
	})
	forEachMember("dropped", func(name string, v value.Value) {
		if o, ok := parseOrigin(name); ok && v.Bool() {
			l.Dropped[o] = true
		}
	})
	l.storedLocations, l.excluded = l.Locations, map[clock.Origin]bool{}
	forEachMember("excluded", func(name string, v value.Value) {
		if o, ok := parseOrigin(name); ok && v.Bool() {
			l.excluded[o] = true
		}
	})
	everywhere, _ := doc.Get("everywhere")
	l.Everywhere = everywhere.Bool()
	l.Metadata, _ = doc.Get("metadata")
	l.parents, _ = doc.Get("parents")
	l.policies, _ = doc.Get("policies")
	return l
}

func parseOrigin(text string) (clock.Origin, bool) {
	n, err := strconv.ParseUint(text, 16, 32)
	return clock.Origin(n), err == nil
}

// Lives reports whether the fabric exists, that is, whether any creation was not dropped.
func (l Listing) Lives() bool {
	return l.ID != "" && (len(l.LiveFounders()) > 0 || len(l.Founders) == 0 && len(l.Dropped) == 0)
}

// LiveFounders returns the founders that were not dropped, sorted.
func (l Listing) LiveFounders() []clock.Origin {
	out := []clock.Origin{}
	for o := range l.Founders {
		if !l.Dropped[o] {
			out = append(out, o)
		}
	}
	slices.Sort(out)
	return out
}

// Creations returns an id for each creation that was not dropped. No other fabric of the name has one of these ids.
func (l Listing) Creations() (ids []string) {
	if l.Lives() && len(l.Founders) == 0 { // an earlier version gave the fabric a random id
		return []string{l.ID}
	}
	for _, o := range l.LiveFounders() {
		ids = append(ids, l.ID+"/"+o.String())
	}
	return ids
}

// Drop returns the patch that drops all creations in this listing. It also clears the id, by
// which earlier versions recognise a fabric.
func (l Listing) Drop() value.Value {
	founders := l.Founders
	if len(founders) == 0 {
		founders = map[clock.Origin]string{1: ""}
	}
	dropped := make([]value.Member, 0, len(founders))
	for o := range founders {
		dropped = append(dropped, value.Member{Name: o.String(), Value: value.Bool(true)})
	}
	patch := value.Object(value.Member{Name: "id", Value: value.Null()}, value.Member{Name: "dropped", Value: value.Object(dropped...)})
	if l.Everywhere { // an earlier version that reuses the name would keep the flag
		return l.ResetEverywhere(patch, false)
	}
	return patch
}

// Newer compares two listings of one name, like cmp.Compare. A live listing is greater than
// a dropped one; otherwise the later generation is greater.
func Newer(a, b Listing) int {
	if a.Lives() != b.Lives() {
		if a.Lives() {
			return 1
		}
		return -1
	}
	return cmp.Compare(a.Generation(), b.Generation())
}

// epochStride is added to the epoch, the upper half of an origin, each time a location takes a new identity.
const epochStride = 0x100

// Identity returns the origin that a location proposes for itself when it enters a fabric.
// Several anchors may be admitting members at once, so the origin must be unique without
// their agreement. It therefore derives from system, the location's origin in the system
// fabric, which is unique on the planet. last is the location's previous origin in this
// fabric, or zero.
//
// Identity returns zero if no origin is certainly free: after 256 identities, or after the system fabric's anchor has moved 256
// times. A sole anchor then assigns one.
func Identity(system, last clock.Origin) clock.Origin {
	switch {
	case last == 0:
		return system
	case system.Epoch() >= epochStride || last.Epoch() >= 0xff00:
		return 0
	case last.Ordinal() != system.Ordinal() || last.Epoch()%epochStride != system.Epoch():
		return system // last was assigned by an anchor, or belongs to an earlier incarnation
	}
	return clock.OriginOf(last.Epoch()+epochStride, last.Ordinal())
}
