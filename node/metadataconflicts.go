package node

import (
	"math"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/value"
)

// MetadataConflicts lists the lost writes of a fabric's metadata after a position of its conflicts feed, and names the locations of
// their stamps. The records have neither a collection nor a key.
func (n *Node) MetadataConflicts(tenant, name, since string) (found []fabric.ConflictRecord, names map[clock.Origin]string, err error) {
	h, err := n.find(tenant, name)
	if err != nil {
		return nil, nil, err
	}
	reader, key := n.regions.reader(), systemMetadataKey(tenant)
	if h.reg.ID != registry.SystemID {
		l, _, err := reader.Find(h.reg)
		if key = l.Key; err != nil {
			return nil, nil, err
		}
	}
	if key == "" || reader.System == nil {
		return nil, nil, nil
	}
	all, _, err := reader.System.Core().Conflicts(directory.FabricsCollection, since, math.MaxInt)
	_, members := h.fabric.Membership()
	for _, r := range all {
		// A dropped fabric of this name may have had the same listing.
		if r.Key == key && r.Lost.Stamp.Time.Millis() >= members.Created().Time.Millis() && restrictToMetadata(&r) {
			found = append(found, r)
		}
	}
	_, locations := reader.System.Membership()
	names = map[clock.Origin]string{}
	for _, m := range locations.Members() {
		names[m.Origin] = m.Name
	}
	return found, names, err
}

// restrictToMetadata removes from the conflict of a listing all that is not metadata, and reports whether a lost value remains.
func restrictToMetadata(r *fabric.ConflictRecord) bool {
	const member = "metadata"
	r.Collection, r.Key = "", ""
	if r.Path == "" {
		r.Path = member
		r.Kept.Value, r.Kept.Present = r.Kept.Value.Get(member)
		r.Lost.Value, r.Lost.Present = r.Lost.Value.Get(member)
	}
	path, _ := value.ParsePath(r.Path)
	return len(path) > 0 && path[0] == member && (r.Kept.Present != r.Lost.Present || !value.Equal(r.Kept.Value, r.Lost.Value))
}
