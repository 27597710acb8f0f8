package restore

import (
	"slices"

	"github.com/selvedge-db/selvedge/cluster/election"
)

// A location may have left a region after its backup. It still offers that backup to the election, but must not join again,
// which would copy the region's present rows. The same holds if the region was dropped, because a new one may have its id.

func (c *candidate) isDelisted() bool {
	return c.isRegion() && !c.listing.Locations[c.report.Location]
}

// mayJoin is true for a delisted location only if a running member still counts it. Its request then ends that membership.
func (c *candidate) mayJoin(replies []election.Report) bool {
	return !c.isDelisted() || slices.ContainsFunc(replies, func(r election.Report) bool {
		_, counted := election.Members([]election.Report{r})[c.report.Location]
		return r.Member && counted
	})
}

// findSuccessor returns the address of a location that runs the region without this one, or "".
func (c *candidate) findSuccessor(replies []election.Report) string {
	if i := slices.IndexFunc(replies, func(r election.Report) bool { return r.Member && len(r.Logs) > 0 }); i >= 0 && !c.mayJoin(replies) {
		return replies[i].Address
	}
	return ""
}

// discard deletes the restored copy of a region that runs without this location.
func (e *Elections) discard(c *candidate) error {
	e.Log.Info("this location has left the region since its backup: deleting the restored copy", "fabric", c.reg.ID)
	if err := e.Joiner.Destroy(c.reg.Number); err != nil {
		return err
	}
	if err := e.Registry.MarkDeparted(c.reg.Number); err != nil { // the purge follows the start
		return err
	}
	return e.Registry.Drop(c.reg.ID, c.origin())
}
