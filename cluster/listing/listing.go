// Package listing encodes a fabric's entry in the catalog of fabrics: whether it exists, and which locations store it.
//
// The catalog is a collection of the system fabric, which every location stores and writes without consensus. So Frankfurt and Tokyo
// may both create "shop" during a network partition, or one may drop it while the other creates it. The entry resolves this like an
// add-wins set. Both creators write the same document, and each adds itself to "founders". A drop copies the founders that it has seen
// to "dropped". The fabric exists while some founder is not dropped, so a concurrent creation survives the drop.
//
// # Shape
//
// The document _fabrics/TENANT:NAME:gNUMBER:
//
//	{tenant, name, id, anchor, metadata, locations: {NAME: true, ...}, founders: {ORIGIN: NAME, ...}, dropped: {ORIGIN: true, ...}}
//
// The key is the fabric's id. NUMBER is its generation, which grows when a name is reused after the fabric was dropped everywhere.
// An ORIGIN is a replica ID (clock.Origin); a location gets a new one each time it joins a fabric.
//
// A fabric that lives at all locations, future ones included, also has {everywhere: true, excluded: {ORIGIN: true, ...}}. Its locations
// are computed by [Listing.Resolve], so a join needs no write that could race with a change of the list.
//
// A fabric whose failover has been set also has {failoverMs}.
//
// Earlier versions wrote _fabrics/TENANT:NAME with a random id and no founders. Those fabrics keep that form.
//
// # Guarantees
//
// Merging concurrent creations and drops never loses a founder that was not dropped.
// [Identity] never returns the same replica ID twice within a fabric.
//
// # Not guaranteed
//
// [Identity] may find no free replica ID.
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

// Listing is a fabric's entry in the catalog.
type Listing struct {
	Key              string      // the document's key
	Rev              string      // the document's revision
	Stamp            clock.Stamp // the timestamp of the document's last write
	Tenant, Name, ID string
	Anchor           string // the membership coordinator: the location that admits and removes replicas
	Locations        map[string]bool
	Founders         map[clock.Origin]string // the locations that created the fabric, by replica ID; empty in old documents
	Dropped          map[clock.Origin]bool   // founders whose creation was dropped
	Metadata         value.Value
	Everywhere       bool  // it lives at all locations, future ones included
	FailoverMs       int64 // the silence after which a location is to be evicted, or 0; a region has that of its parent

	storedLocations map[string]bool       // Locations as stored, before Resolve
	excluded        map[clock.Origin]bool // exceptions to Everywhere, by replica ID in the system fabric

	sets value.Value // see Assignment

	// Set only if the fabric is a geo-partition of another: which one, and what data may leave the partition. See region.go.
	parents, policies value.Value
	claimed           clock.Origin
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
	failover, _ := doc.Get("failoverMs")
	l.FailoverMs, _ = failover.Int64()
	l.Metadata, _ = doc.Get("metadata")
	l.claimed, _ = parseOrigin(text("claimed"))
	l.sets, _ = doc.Get("sets")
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
		// An old document names no founders. Any entry in "dropped" makes Lives false for it.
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

// FailoverPatch returns the patch that sets FailoverMs.
func FailoverPatch(afterMs int64) value.Value {
	return value.Object().With("failoverMs", value.Int(afterMs))
}

// CompareRecency compares two listings of one name, like cmp.Compare. A live listing is greater than
// a dropped one; otherwise the later generation is greater.
func CompareRecency(a, b Listing) int {
	if a.Lives() != b.Lives() {
		if a.Lives() {
			return 1
		}
		return -1
	}
	return cmp.Compare(a.Generation(), b.Generation())
}

// A replica ID has two 16-bit halves: an epoch, which grows when the role of membership coordinator moves, and a serial number within
// that epoch (the ordinal). Identity counts a location's rejoins in the high byte of the epoch, by adding epochStride for each.
const epochStride = 0x100

// Identity returns the replica ID that a location proposes for itself when it creates or joins a fabric. system is the location's ID
// in the system fabric, and last is its previous ID in this fabric, or zero.
//
// After concurrent creations, several coordinators may be admitting replicas at once, so the ID must be unique without their agreement.
// It therefore derives from system, which no other location has: 0x0000_0003 at first, then 0x0100_0003, 0x0200_0003 and so on.
//
// Identity returns zero if no ID is certainly free: after 256 IDs, or for a rejoin if the epoch of system already uses the high byte.
// The coordinator then assigns an ID, provided that it is the only coordinator.
func Identity(system, last clock.Origin) clock.Origin {
	switch {
	case last == 0:
		return system
	case system.Epoch() >= epochStride || last.Epoch() >= 0xff00:
		return 0
	case last.Ordinal() != system.Ordinal() || last.Epoch()%epochStride != system.Epoch():
		return system // last was assigned by a coordinator, or derives from an earlier ID in the system fabric
	}
	return clock.OriginOf(last.Epoch()+epochStride, last.Ordinal())
}
