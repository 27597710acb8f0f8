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
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// This file keeps the permissions of a dropped fabric from applying to a new fabric of the same name. Suppose that location A drops
// "shop" and creates it again, while location B, cut off from A, gives Alice a role in the old "shop". Permissions are stored by
// fabric name, so once B's write replicates, Alice would have that role in the new "shop".
//
// Each role and each holder (a user or API key) is a JSON document in the system fabric, and concurrent writes to it merge field by
// field. So a write of permissions also adds a marker: a field with the creation ids of the fabric that the writer meant. A fabric has
// one such id, or several if locations created it concurrently. The write removes the markers that it has seen for that fabric name. A
// marker's field name is random, so no concurrent write can overwrite it.
//
// After the merge, Alice's document has a marker that does not match the new "shop", but nothing says which values came with it. The
// whole document is therefore stale for that fabric: a stale holder has no access to it, and a stale role gives its holders none,
// until an administrator writes them again.

// markerPrefix begins the field names of these markers, "assigned:RANDOM".
const markerPrefix = "assigned:"

const pointerMember = "pointer"

// fabricMarker is one marker in the document of a holder or role.
type fabricMarker struct {
	fieldName string
	creations []string // the creation ids; empty if the write was made after the drop
	pointer   int64    // of the application, as far as the author of an assignment knew it
	// origin and droppedAt are set only in a tombstone: the marker that a drop leaves where it has removed permissions. A late removal
	// is dangerous too, because it can delete an entry that restricts the holder in the new fabric.
	origin    clock.Origin // the location that wrote the tombstone
	droppedAt int64        // Unix milliseconds
}

// isAssignment reports whether m comes from a write of permissions, as opposed to a drop.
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
			markers[name] = append(markers[name], fabricMarker{m.Name, stringList(creations), int64(number(m.Value, pointerMember)), clock.Origin(origin.Float64()), int64(droppedAt.Float64())})
		}
	}
	return markers
}

// assignedAt returns the newest pointer of a fabric's application that an author of the holder's permissions had seen.
func (h *privileges) assignedAt(fabricName string) (pointer int64) {
	for _, m := range h.markers[fabricName] {
		pointer = max(pointer, m.pointer)
	}
	return pointer
}

// markerRemovals returns the patch that removes markers.
func markerRemovals(markers []fabricMarker) (patch []value.Member) {
	for _, m := range markers {
		patch = append(patch, field(m.fieldName, value.Null()))
	}
	return patch
}

// fabricDirectory writes markers, and checks them against the directory: the system fabric's list of all fabrics.
type fabricDirectory struct {
	system *fabric.Fabric
	random random
	lookup func(tenant, name string) (creations []string, listed bool, err error) // Config.FabricCreations
}

// changesFabrics reports whether a group of commits has changed the directory entry of a fabric. It ignores the entries of regions
// (geo-partitions of a fabric), which have no roles of their own.
func changesFabrics(r *changelog.Record) bool {
	for i := range r.Transactions {
		for k := range r.Transactions[i].Changes {
			if c := &r.Transactions[i].Changes[k]; c.Name == reserved.Fabrics {
				_, name, _ := strings.Cut(c.Key, ":") // the key is TENANT:NAME; a dot in TENANT must not be read as a region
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

// marker returns a new marker.
func (d fabricDirectory) marker(name string, members ...value.Member) value.Member {
	return field(markerPrefix+d.random.text(creationIDBytes), value.Object(members...).With("fabric", value.String(name)))
}

// tombstonePatch returns the patch that replaces a holder's markers for a fabric with a tombstone. It also removes the tombstones of
// other fabrics that every location has received, because no assignment can be concurrent with those any more.
func (d fabricDirectory) tombstonePatch(name string, held *privileges) (patch []value.Member) {
	self, locations := d.system.Membership()
	alone := len(locations.Counted()) == 1
	receivedByAll := d.system.Core().Stable() // a version vector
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
	return append(patch, d.marker(name, field("origin", value.Int(int64(self))), field("droppedAt", value.Int(droppedAt))))
}

// currentFabric is the result of one lookup, so that the check and the new marker of a write refer to the same fabric.
type currentFabric struct {
	directory fabricDirectory
	name      string
	listed    bool     // a fabric has or had the name
	creations []string // empty if no fabric has it now
	pointer   int64    // for the marker, if positive; see assignmentTarget
}

// newMarker returns the marker of a write. A write for a name that was never used gets none, and applies to its first fabric.
func (f currentFabric) newMarker() []value.Member {
	if !f.listed {
		return nil
	}
	members := []value.Member{field(creationsMember, stringArray(f.creations))}
	if f.pointer > 0 {
		members = append(members, field(pointerMember, value.Int(f.pointer)))
	}
	return []value.Member{f.directory.marker(f.name, members...)}
}

// isStale reports whether a marker for this name has none of the current fabric's creation ids. Tombstones alone do not count:
// without an assignment, there was no restriction for a late removal to lift.
func (f currentFabric) isStale(markers map[string][]fabricMarker) bool {
	isCurrent := func(id string) bool { return slices.Contains(f.creations, id) }
	isForeign := func(m fabricMarker) bool { return !slices.ContainsFunc(m.creations, isCurrent) }
	return len(f.creations) > 0 && slices.ContainsFunc(markers[f.name], isForeign) && slices.ContainsFunc(markers[f.name], fabricMarker.isAssignment)
}

// assignmentPatch returns the JSON merge patch that changes a holder's permissions in the fabric. held is what the holder has now.
// roles replaces its roles, unless it is nil. levels sets its grants: an access level, such as read-only, for each resource, such as a
// collection. An empty level revokes the grant.
//
// Administrators see a stale holder as having no roles and NoAccess. The patch starts from that state, so that the holder gains only
// what is assigned now.
func (f currentFabric) assignmentPatch(held *privileges, roles []string, levels map[string]Level) []value.Member {
	const wholeFabric = "" // the resource that stands for the fabric itself
	changes := map[string]Level{}
	if f.isStale(held.markers) {
		if _, hasRoles := held.roles[f.name]; hasRoles && roles == nil {
			roles = []string{}
		}
		for resource := range held.grants[f.name] {
			changes[resource] = ""
		}
		addsGrant := slices.ContainsFunc(slices.Collect(maps.Values(levels)), func(l Level) bool { return l != "" })
		if addsGrant || len(held.grants) > 0 {
			changes[wholeFabric] = NoAccess
		}
	}
	maps.Copy(changes, levels)

	f.pointer = max(f.pointer, held.assignedAt(f.name))
	patch := append(markerRemovals(held.markers[f.name]), f.newMarker()...)
	if roles != nil {
		patch = append(patch, field(rolesMember, rolesValue(map[string][]string{f.name: roles})))
	}
	if len(changes) > 0 {
		grants := value.Object(field(f.name, levelsPatch(changes)))
		// A holder without roles and grants is unrestricted, so a drop may have left a placeholder grant on placeholderResource to keep it
		// restricted. An explicit revocation of the last real grant removes the placeholder too.
		if held.grants.revokesLastGrant(f.name, changes) {
			allFabrics, _ := grants.Get(Default)
			grants = grants.With(Default, overlay(levelsPatch(map[string]Level{placeholderResource: ""}), allFabrics))
		}
		patch = append(patch, field(grantsMember, grants))
	}
	return patch
}

// assign changes the roles and levels of a holder in one fabric; see assignmentPatch.
func (b *rolebook) assign(ctx context.Context, h Holder, fabricName string, roles []string, levels map[string]Level) error {
	target, err := b.assignmentTarget(h.Tenant, fabricName)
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
