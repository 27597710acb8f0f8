package access

import (
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// Roles and grants are stored under the name of their fabric. A location that has not yet learned of a drop can still write them,
// and the name may belong to a new fabric when that write arrives. Each such write therefore adds a marker to its document, which
// names the creations of the fabric that it is meant for, and removes the markers that it has seen. A marker has a random name, so
// no concurrent write can overwrite it.
//
// The late values cannot be separated from the merged document. If a marker reveals them, the document is stale for that fabric: a
// stale holder has no access to it, and a stale role gives its holders none, until an administrator writes them again.

// markerPrefix begins the member names of these markers, "assigned:RANDOM".
const markerPrefix = "assigned:"

// fabricMarker is one marker in the document of a holder or role.
type fabricMarker struct {
	member    string // its name in the document
	creations []string
	// hasRoles and grantCount tell what the holder had in the fabric after the write.
	hasRoles   bool
	grantCount int
}

// fabricMarkersOf returns the markers in a document by fabric.
func fabricMarkersOf(doc value.Value) map[string][]fabricMarker {
	markers := map[string][]fabricMarker{}
	for _, m := range doc.Members() {
		if strings.HasPrefix(m.Name, markerPrefix) {
			name := text(m.Value, "fabric")
			creations, _ := m.Value.Get(creationsMember)
			grants, _ := m.Value.Get(grantsMember)
			markers[name] = append(markers[name], fabricMarker{m.Name, stringList(creations), flag(m.Value, rolesMember), int(grants.Float64())})
		}
	}
	return markers
}

// markerRemovals returns the members of a patch that removes markers.
func markerRemovals(markers []fabricMarker) (patch []value.Member) {
	for _, m := range markers {
		patch = append(patch, field(m.member, value.Null()))
	}
	return patch
}

// fabricDirectory writes and checks markers.
type fabricDirectory struct {
	system *fabric.Fabric
	random random
	lookup func(tenant, name string) []string // Config.FabricCreations
}

// current returns the fabric that has a name now.
func (d fabricDirectory) current(tenant, name string) currentFabric {
	f := currentFabric{directory: d, name: name}
	if d.lookup != nil {
		f.creations = d.lookup(tenant, name)
	}
	return f
}

// isRegionListing reports whether a key of the directory, TENANT:FABRIC:…, belongs to a region. Regions have the roles of their parent.
func isRegionListing(key string) bool {
	_, rest, _ := strings.Cut(key, ":")
	_, name := region.SplitFabric(rest)
	return name != ""
}

// currentFabric is the result of one lookup, so that the check and the new marker of a write refer to the same fabric.
type currentFabric struct {
	directory fabricDirectory
	name      string
	creations []string // empty if no fabric has the name
}

// newMarker returns the marker of a write. It returns none if the fabric does not exist yet, or if an older location would leave
// the marker behind when it drops the fabric.
func (f currentFabric) newMarker(hasRoles bool, grantCount int) []value.Member {
	if len(f.creations) == 0 || feature.Lacks(f.directory.system.FeatureLevel(), feature.AssignmentMarkers) {
		return nil
	}
	return []value.Member{field(markerPrefix+f.directory.random.text(creationIDBytes), value.Object(
		field("fabric", value.String(f.name)), field(creationsMember, stringArray(f.creations)),
		field(rolesMember, value.Bool(hasRoles)), field(grantsMember, value.Int(int64(grantCount)))))}
}

// anyForeign reports whether one of the markers is meant for an earlier fabric of the name.
func (f currentFabric) anyForeign(markers []fabricMarker) bool {
	isCurrent := func(id string) bool { return slices.Contains(f.creations, id) }
	return len(f.creations) > 0 && slices.ContainsFunc(markers, func(m fabricMarker) bool { return !slices.ContainsFunc(m.creations, isCurrent) })
}

// isStaleRole reports whether a role's document has received a write for an earlier fabric.
func (f currentFabric) isStaleRole(doc value.Value) bool {
	return f.anyForeign(fabricMarkersOf(doc)[f.name])
}

// isStale reports whether a holder's roles and grants in the fabric have received a write for an earlier one.
func (f currentFabric) isStale(held *privileges) bool {
	markers := held.markers[f.name]
	if f.anyForeign(markers) {
		return true
	}
	// A late drop of the earlier fabric leaves no marker, but it can remove a restriction in this one. With several markers, a
	// concurrent revocation explains the loss as well.
	_, hasRoles := held.roles[f.name]
	return len(markers) == 1 && held.limited() && (markers[0].hasRoles && !hasRoles || len(held.grants[f.name]) < markers[0].grantCount)
}

// assignmentPatch returns the patch that sets a holder's roles in the fabric, unless roles is nil, and its levels there by resource.
// An empty level revokes a grant.
//
// A stale holder is shown as having no roles and the level none. The patch stores that state first, so that the holder gains only
// what the administrator assigns now.
func (f currentFabric) assignmentPatch(held *privileges, roles []string, levels map[string]Level) []value.Member {
	_, hasRoles := held.roles[f.name]
	changes := map[string]Level{}
	if f.isStale(held) {
		if roles == nil && hasRoles {
			roles = []string{}
		}
		for resource := range held.grants[f.name] {
			changes[resource] = ""
		}
		if len(held.grants) > 0 || countGrants(levels) > 0 {
			changes[""] = NoAccess
		}
	}
	maps.Copy(changes, levels)

	patch := markerRemovals(held.markers[f.name])
	if roles != nil {
		patch = append(patch, field(rolesMember, rolesValue(map[string][]string{f.name: roles})))
	}
	if len(changes) > 0 {
		patch = append(patch, field(grantsMember, value.Object(field(f.name, levelsPatch(changes)))))
	}
	remaining := map[string]Level{}
	maps.Copy(remaining, held.grants[f.name])
	maps.Copy(remaining, changes)
	return append(patch, f.newMarker(hasRoles || roles != nil, countGrants(remaining))...)
}

// countGrants counts the levels that are not revocations.
func countGrants(levels map[string]Level) (n int) {
	for _, l := range levels {
		if l != "" {
			n++
		}
	}
	return n
}
