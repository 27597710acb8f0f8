package registry

import (
	"cmp"

	"github.com/selvedge-db/selvedge/clock"
)

// CopyRole is what a complete copy was at the time of a backup. Within an epoch, a higher role has the later writes. The numbers are stored.
type CopyRole int

const (
	RoleNone CopyRole = iota // the copy cannot serve
	RolePassive
	RoleHandedOver
	RoleServing
	RoleRunning // it serves now
)

// ScopeClaim describes one set's copy of a scope.
type ScopeClaim struct {
	Set   string
	Epoch uint64
	Role  CopyRole
	// Newest is the latest commit of a passive copy that a running set reads. Such a copy has no role, but outranks an older backup.
	Newest clock.Time `json:",omitempty"`
}

// CompareClaims orders copies by their right to serve. A backup never replaces a running copy.
func CompareClaims(a, b ScopeClaim) int {
	if a.Role != b.Role && (min(a.Role, b.Role) == RoleNone || max(a.Role, b.Role) == RoleRunning) {
		return cmp.Compare(a.Role, b.Role)
	}
	return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Role, b.Role), cmp.Compare(b.Set, a.Set))
}
