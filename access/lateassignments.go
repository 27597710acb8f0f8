package access

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// Roles and grants are stored under the name of their fabric. A location that has not yet learned of a drop can still write them,
// and the name may belong to a new fabric when that write arrives. Creation ids tell the two apart: a fabric has one for each location
// that created it. Every write of roles or grants therefore adds a marker, a JSON field with the creation ids of the intended fabric,
// and removes the markers that it has seen. A marker has a random name, so no concurrent write can overwrite it.
//
// The late values cannot be separated from the merged document. If a marker reveals them, the document is stale for that fabric: a
// stale holder (a user or API key) has no access to it, and a stale role gives its holders none, until an administrator writes them again.

// markerPrefix begins the field names of these markers, "assigned:RANDOM".
const markerPrefix = "assigned:"

// fabricMarker is one marker in the document of a holder or role.
type fabricMarker struct {
	fieldName string
	creations []string // empty if the write was made after the drop
	// origin and droppedAt are set only in a tombstone: the marker that a drop leaves where it has removed roles or grants. Those
	// removals can arrive late as well, and lift a restriction in the new fabric.
	origin    clock.Origin // the location that wrote the tombstone
	droppedAt int64        // Unix milliseconds
}

func (m fabricMarker) isAssignment() bool { return m.origin == 0 }

// tombstoneMargin is the time that a drop may need to commit its tombstones.
const tombstoneMargin = time.Minute

// fabricMarkersOf returns the markers in a document by fabric.
func fabricMarkersOf(doc value.Value) map[string][]fabricMarker {
	markers := map[string][]fabricMarker{}
	for _, m := range doc.Members() {
		if strings.HasPrefix(m.Name, markerPrefix) {
			name := text(m.Value, "fabric")
			creations, _ := m.Value.Get(creationsMember)
			origin, _ := m.Value.Get("origin")
			droppedAt, _ := m.Value.Get("droppedAt")
			markers[name] = append(markers[name], fabricMarker{m.Name, stringList(creations), clock.Origin(origin.Float64()), int64(droppedAt.Float64())})
		}
	}
	return markers
}

// HasAssignmentMarkers reports whether the system fabric relies on markers, which a version below feature.AssignmentMarkers would
// ignore. It returns false while a location may run such a version, because that location must be able to rejoin from its backup.
func HasAssignmentMarkers(system *fabric.Fabric) (found bool, err error) {
	if system.FeatureLevel() < feature.AssignmentMarkers {
		return false, nil
	}
	r := records{system: system}
	for _, collection := range []string{rolesCollection, usersCollection, keysCollection} {
		err := r.scan(collection, "", func(doc value.Value) { found = found || len(fabricMarkersOf(doc)) > 0 })
		if found || err != nil {
			return found, err
		}
	}
	return false, nil
}

// markerRemovals returns the patch that removes markers.
func markerRemovals(markers []fabricMarker) (patch []value.Member) {
	for _, m := range markers {
		patch = append(patch, field(m.fieldName, value.Null()))
	}
	return patch
}

// fabricDirectory writes and checks markers.
type fabricDirectory struct {
	system *fabric.Fabric
	random random
	lookup func(tenant, name string) (creations []string, listed bool, err error) // Config.FabricCreations
}

// changesFabrics reports whether a group of commits has changed the directory entry of a fabric. It ignores regions, which have the
// roles of their parent.
func changesFabrics(r *changelog.Record) bool {
	for i := range r.Transactions {
		for k := range r.Transactions[i].Changes {
			if c := &r.Transactions[i].Changes[k]; c.Name == reserved.Fabrics {
				_, name, _ := strings.Cut(c.Key, ":") // after the tenant, which may contain dots
				if _, regionName := region.SplitFabric(name); regionName == "" {
					return true
				}
			}
		}
	}
	return false
}

// current looks up the fabric that has a name now.
func (d fabricDirectory) current(tenant, name string) (f currentFabric, err error) {
	f = currentFabric{directory: d, name: name}
	if d.lookup != nil {
		f.creations, f.listed, err = d.lookup(tenant, name)
	}
	return f, err
}

// isStale reports whether a document with these markers has received a write for an earlier fabric of the name.
func (d fabricDirectory) isStale(tenant, name string, markers map[string][]fabricMarker) (bool, error) {
	if len(markers[name]) == 0 {
		return false, nil
	}
	f, err := d.current(tenant, name)
	return f.isStale(markers), err
}

// marker returns a new marker. It returns none while a location runs a version without markers, because that version would not
// remove the marker when it recreates the fabric.
func (d fabricDirectory) marker(name string, members ...value.Member) []value.Member {
	if feature.Lacks(d.system.FeatureLevel(), feature.AssignmentMarkers) {
		return nil
	}
	return []value.Member{field(markerPrefix+d.random.text(creationIDBytes), value.Object(members...).With("fabric", value.String(name)))}
}

// tombstonePatch returns the patch that replaces a holder's markers for a fabric with a tombstone. It also removes the tombstones of
// other fabrics that every location has received, because no assignment can be concurrent with those any more.
func (d fabricDirectory) tombstonePatch(name string, held *privileges) (patch []value.Member) {
	self, locations := d.system.Membership()
	alone, receivedByAll := len(locations.Counted()) == 1, d.system.Core().Stable()
	mayBeNeeded := func(m fabricMarker) bool {
		return m.isAssignment() || !alone && receivedByAll.At(m.origin).Millis() < m.droppedAt+tombstoneMargin.Milliseconds()
	}
	for _, other := range slices.Sorted(maps.Keys(held.markers)) {
		if other == name || !slices.ContainsFunc(held.markers[other], mayBeNeeded) {
			patch = append(patch, markerRemovals(held.markers[other])...)
		}
	}
	if alone {
		return patch
	}
	droppedAt := d.system.Seen().At(self).Millis() // the last commit here, usually the drop itself
	return append(patch, d.marker(name, field("origin", value.Int(int64(self))), field("droppedAt", value.Int(droppedAt)))...)
}

// currentFabric is the result of one lookup, so that the check and the new marker of a write refer to the same fabric.
type currentFabric struct {
	directory fabricDirectory
	name      string
	listed    bool     // a fabric has or had the name
	creations []string // empty if no fabric has it now
}

// newMarker returns the marker of a write. A write for a name that was never used gets none, and applies to its first fabric.
func (f currentFabric) newMarker() []value.Member {
	if !f.listed {
		return nil
	}
	return f.directory.marker(f.name, field(creationsMember, stringArray(f.creations)))
}

// isStale reports whether a marker for this name has none of the current fabric's creation ids. Tombstones alone do not count:
// without an assignment, there was no restriction for a late removal to lift.
func (f currentFabric) isStale(markers map[string][]fabricMarker) bool {
	isCurrent := func(id string) bool { return slices.Contains(f.creations, id) }
	isForeign := func(m fabricMarker) bool { return !slices.ContainsFunc(m.creations, isCurrent) }
	return len(f.creations) > 0 && slices.ContainsFunc(markers[f.name], isForeign) && slices.ContainsFunc(markers[f.name], fabricMarker.isAssignment)
}

// assignmentPatch returns the patch that sets a holder's roles in the fabric, unless roles is nil, and its levels there by resource.
// An empty level revokes a grant.
//
// A stale holder is shown as having no roles and the level none. The patch stores that state first, so that the holder gains only
// what the administrator assigns now.
func (f currentFabric) assignmentPatch(held *privileges, roles []string, levels map[string]Level) []value.Member {
	changes := map[string]Level{}
	if f.isStale(held.markers) {
		if _, hasRoles := held.roles[f.name]; hasRoles && roles == nil {
			roles = []string{}
		}
		for resource := range held.grants[f.name] {
			changes[resource] = ""
		}
		grants := slices.ContainsFunc(slices.Collect(maps.Values(levels)), func(l Level) bool { return l != "" })
		if grants || len(held.grants) > 0 {
			changes[""] = NoAccess
		}
	}
	maps.Copy(changes, levels)

	patch := append(markerRemovals(held.markers[f.name]), f.newMarker()...)
	if roles != nil {
		patch = append(patch, field(rolesMember, rolesValue(map[string][]string{f.name: roles})))
	}
	if len(changes) > 0 {
		grants := value.Object(field(f.name, levelsPatch(changes)))
		if held.grants.revokesLastGrant(f.name, changes) { // also remove the placeholder grant with which a drop kept the holder restricted
			all, _ := grants.Get(Default)
			grants = grants.With(Default, overlay(levelsPatch(map[string]Level{inertResource: ""}), all))
		}
		patch = append(patch, field(grantsMember, grants))
	}
	return patch
}

// assign changes the roles and levels of a holder in one fabric; see assignmentPatch.
func (b *rolebook) assign(ctx context.Context, h Holder, fabricName string, roles []string, levels map[string]Level) error {
	target, err := b.fabrics.current(h.Tenant, fabricName)
	if err != nil {
		return err
	}
	held, err := b.findPrivileges(h)
	if err != nil {
		return err
	}
	return b.patchHolder(ctx, h, target.assignmentPatch(held, roles, levels)...)
}

// StaleIn reports whether a holder has no access to a fabric because it has received a write for an earlier one of that name.
func (b *rolebook) StaleIn(h Holder, fabricName string) (bool, error) {
	held, err := b.findPrivileges(h)
	if err != nil {
		return false, err
	}
	fabricName, _ = region.SplitFabric(fabricName) // a region has the roles of its parent
	return b.fabrics.isStale(h.Tenant, fabricName, held.markers)
}
