package listing

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/value"
)

// A Listing is a fabric's document in the cluster's catalog, and says which locations store the fabric. It either names them, or sets
// Everywhere: all locations, future ones included, except those that were excluded one by one. Changes to the document are JSON merge
// patches, in which null deletes a field.

// Resolve sets Locations to the cluster's current locations, except the excluded ones. It does nothing unless Everywhere is set, or if the
// fabric was dropped.
func (l *Listing) Resolve(clusterMembers []member.Member) {
	if !l.Everywhere || !l.Lives() {
		return
	}
	l.Locations = make(map[string]bool, len(clusterMembers))
	for _, m := range clusterMembers {
		if !l.excluded[m.Origin] {
			l.Locations[m.Name] = true
		}
	}
}

// PlacementPatch returns the patch to the listing's document that stores Everywhere and Locations, and clears all exclusions.
func (l Listing) PlacementPatch() value.Value {
	var locations []value.Member
	for name := range l.storedLocations {
		if !l.Locations[name] {
			locations = append(locations, value.Member{Name: name, Value: value.Null()})
		}
	}
	for name := range l.Locations {
		locations = append(locations, value.Member{Name: name, Value: value.Bool(true)})
	}
	return l.ResetEverywhere(value.Object(value.Member{Name: "locations", Value: value.Object(locations...)}), l.Everywhere)
}

// ResetEverywhere extends a patch to this listing so that it sets the Everywhere flag and clears all exclusions.
func (l Listing) ResetEverywhere(patch value.Value, everywhere bool) value.Value {
	var excluded []value.Member
	for o := range l.excluded {
		excluded = append(excluded, value.Member{Name: o.String(), Value: value.Null()})
	}
	if len(excluded) > 0 {
		patch = patch.With("excluded", value.Object(excluded...))
	}
	if everywhere {
		return patch.With("everywhere", value.Bool(true))
	}
	return patch.With("everywhere", value.Null())
}

// RemovalPatch returns the patch that removes a location from the list. With Everywhere it also excludes origin, the location's id as a member
// of the cluster, unless that is 0. A later location of the same name has another id, so it gets the fabric again.
func (l Listing) RemovalPatch(location string, origin clock.Origin) value.Value {
	patch := value.Object(value.Member{Name: "locations", Value: value.Object(value.Member{Name: location, Value: value.Null()})})
	if l.Everywhere && origin != 0 {
		return patch.With("excluded", value.Object(value.Member{Name: origin.String(), Value: value.Bool(true)}))
	}
	return patch
}
