package access

import (
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// RoleMonitor is the built-in role of an API key that may read all metrics and do nothing else.
// CheckRole refuses a colon, so no role that a user has defined has this name.
const RoleMonitor = "system:monitor"

// monitorFabric is the fabric under which RoleMonitor is listed, since roles are assigned per fabric. The role covers all fabrics.
const monitorFabric = "_system"

// monitorHashMember is the JSON field in which a monitoring key stores the hash of its secret; other keys use "hash".
const monitorHashMember = "monitorHash"

var errMonitorRole = fmt.Errorf("%w: %s can only be the single role of a new API key, in the fabric %s", ErrBadArgument, RoleMonitor, monitorFabric)

func monitorRoles() map[string][]string { return map[string][]string{monitorFabric: {RoleMonitor}} }

// isMonitor reports whether RoleMonitor in monitorFabric is the only entry of roles.
func isMonitor(roles map[string][]string) bool {
	return len(roles) == 1 && slices.Equal(roles[monitorFabric], []string{RoleMonitor})
}

// monitorDocument turns the document of a new API key into that of a monitoring key.
func monitorDocument(doc value.Value) value.Value {
	return doc.With(monitorHashMember, value.String(text(doc, "hash"))).Without("hash")
}

// refuseMonitor returns an error if h, a user or API key, is a monitoring key, whose rights cannot be changed.
func (b *rolebook) refuseMonitor(h Holder) error {
	if !h.IsAPIKey {
		return nil
	}
	k, err := b.findKey(h.Tenant, h.Name)
	if k != nil && k.monitor {
		return fmt.Errorf("%w: %s has the role %s, so its rights cannot be changed; create another key", ErrBadArgument, h, RoleMonitor)
	}
	return err
}

// TenantRoot returns the identity of root, the superuser of i's tenant. It preserves Home, which says whether that tenant operates the
// installation.
func (i Identity) TenantRoot() Identity {
	return Identity{Tenant: i.Tenant, User: RootUser, Home: i.Home}
}
