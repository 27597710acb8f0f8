package sets

import (
	"sync/atomic"

	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/value"
)

// This file reads from the directory which replica set of another location serves a scope. Every location needs that, also one of a
// single machine. An endpoint is the name of a set in the mesh.

// Peers caches the records of all replica sets of the planet.
type Peers struct {
	version atomic.Uint64 // grows with each change of the locations' records
	cached  atomic.Pointer[peerSetRecords]
}

type peerSetRecords struct {
	version   uint64
	addresses map[string]string // by mesh.Endpoint
}

// Exist reports whether the last reading has found any set.
func (p *Peers) Exist() bool {
	c := p.cached.Load()
	return c != nil && len(c.addresses) > 0
}

// Invalidate follows a change of the records.
func (p *Peers) Invalidate() { p.version.Add(1) }

// Addresses returns the mesh addresses of all sets. It is empty while no location has a second one. It shows
// each record that it reads to onRecord.
func (p *Peers) Addresses(d Directory, onRecord func(value.Value)) map[string]string {
	last, version := p.cached.Load(), p.version.Load()
	if (last == nil || last.version != version) && d.HasData() {
		addresses := map[string]string{}
		v := d.System().View()
		defer func() { _ = v.Close() }()
		err := v.Each(directory.LocationsCollection, "", false, func(entry fabric.Document) bool {
			if mesh.LocationOf(entry.Key) == entry.Key {
				return true
			}
			if doc, err := directory.DecodeEntry(entry); err == nil { // an unreadable set counts as not yet announced
				name, _ := doc.Get("name")
				addresses[name.Str()] = RecordOf(doc).Mesh
				onRecord(doc)
			}
			return true
		})
		if err == nil {
			last = &peerSetRecords{version, addresses}
			p.cached.Store(last)
		}
	}
	if last == nil {
		return nil
	}
	return last.addresses
}

// Endpoints is what the directory says of one scope. It is zero on a planet without sets.
type Endpoints struct {
	Listing   listing.Listing
	Addresses map[string]string
}

// listedEndpoint is the set that the directory names for a scope at one location.
type listedEndpoint struct {
	Name  string
	epoch uint64
}

// At returns the set of a location.
func (e *Endpoints) At(location string) listedEndpoint {
	if e.Addresses == nil {
		return listedEndpoint{Name: location}
	}
	a := e.Listing.AssignmentAt(location)
	if _, exists := e.Addresses[mesh.Endpoint(location, a.Set)]; !exists {
		a.Set = registry.FirstSet
	}
	return listedEndpoint{registry.EndpointOf(location, a.Set), a.Epoch}
}
