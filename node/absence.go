package node

import (
	"fmt"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// absence says why a fabric or region does not serve at this location after an eviction, or returns "".
func absence(n *Node, name registry.FabricName) string {
	reason := n.members.Absence(name)
	if reason == "" {
		return ""
	}
	return fmt.Sprintf("location %s was evicted from %q, and has not joined it again yet: %s", n.cfg.Location.Name, name.Name, reason)
}

// absenceError has the code ReadOnly, because that code makes released clients try another location.
func absenceError(why string) error {
	return errcode.Fail(errcode.ReadOnly, "%s", why).WithTitle("this location was evicted").WithReason(errcode.ReasonEvicted).
		WithHelp("Use another location, or repeat the request later.")
}
