package operation

import (
	"slices"
	"strings"
	"testing"
)

// In a location with several machines, every operation must be assigned to a machine that has what it needs.
func TestEveryOperationHasItsMachine(t *testing.T) {
	t.Parallel()
	// These operations name a fabric, but run on the owner (the leading machine). They need only its read-only copy, and never move
	// the fabric back from another machine.
	reviewed := strings.Fields(`listRoles showRole setRole removeRole createTicket getUserRoles setUserRoles freeUser getKeyRoles setKeyRoles freeKey
		listFabrics listFabricsInFull getFabric getFabricMetadata replaceFabricMetadata updateFabricMetadata getFailover setFailover
		getMesh followMesh getSelf getTree listEvents getHistory getUsage listAudit listRegions getRegion createRegion updateRegion dropRegion listDroppedErasures`)
	counts := map[Machine]int{}
	for _, s := range All() {
		counts[s.Machine]++
		var fits bool
		// s.Fabric means that the operation names a fabric, and s.Data that it also needs the fabric's contents.
		switch s.Machine {
		case OnOwner:
			fits = !s.Data && s.Fabric == slices.Contains(reviewed, s.ID)
		case OnOwnerRecalling: // it may take the fabric back from a follower
			fits = !s.Data && s.Fabric
		case OnFabricMachine:
			fits = !s.WritesSystem && (s.Fabric || s.ID == "visitFunction")
		case OnAnyMachineIfShort: // a query that is first tried on a read replica
			fits = s.Data && s.Class == Queries && !s.Unmetered
		case OnAnyMachine:
			fits = s.Data && s.ReadOnly() && s.Class == Reads && s.Scope == OfCollection
		}
		if !fits {
			t.Errorf("%s: decide in its row where it runs, or list it here as reviewed", s.ID)
		}
	}
	if counts[OnAnyMachine] != 12 || counts[OnAnyMachineIfShort] != 2 || counts[OnOwnerRecalling] != 7 {
		t.Errorf("unexpected numbers of operations per machine; check Machine in the table: %v", counts)
	}
}
