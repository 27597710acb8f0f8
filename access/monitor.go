package access

import (
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// RoleMonitor is the built-in role of an API key that may read all metrics and do nothing else.
// CheckRole refuses a colon, so no role that a user has defined has this name.
const RoleMonitor = "system:monitor"

// monitorFabric is the fabric in which RoleMonitor is given and shown. The role covers all fabrics.
const monitorFabric = "_system"

// monitorHashMember replaces the member "hash" in the document of a monitoring key. A version that
// cannot enforce the role therefore finds no hash, and refuses the key and its tokens.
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

// refuseMonitor returns an error for a monitoring key, whose rights cannot be changed.
func (b *rolebook) refuseMonitor(h Holder) error {
	if !h.Key {
		return nil
	}
	k, err := b.findKey(h.Tenant, h.Name)
	if k != nil && k.monitor {
		return fmt.Errorf("%w: %s has the role %s, so its rights cannot be changed; create another key", ErrBadArgument, h, RoleMonitor)
	}
	return err
}

// TenantRoot returns the identity of the user root of the same tenant. It preserves Home, which marks the operator's tenant.
func (i Identity) TenantRoot() Identity {
	return Identity{Tenant: i.Tenant, User: RootUser, Home: i.Home}
}
