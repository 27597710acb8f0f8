package node

import (
	"context"
	"encoding/json"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// feedGrace lets a feed that is only a moment behind pass the cut of the history, instead of failing.
const feedGrace = 200 * time.Millisecond

// endFeeds fails the change feeds that are still behind the cut of a pass.
func endFeeds(ctx context.Context, pass *fabric.Purge) error {
	err := env.Sleep(ctx, env.RealClock(), feedGrace)
	if err == nil {
		pass.EndFeeds()
	}
	return err
}

// endResults ends the cursors, jobs and exports that have read a scope. It does so once for the same subjects, and always without any.
func endResults(h *hosted, subjects []string) {
	h.node.purges.Add(h.reg.Ref(), h.fabric, subjects)
}

// endResultsMethod is endResults for a region of the caller's location. Its body is the names as JSON.
const endResultsMethod = "end-results.1"

const endResultsTimeout = 3 * time.Second

// endParentResults is endResults for a parent. Its regions on other machines read their own copies of it, so they are told too.
func endParentResults(ctx context.Context, parent *hosted, marks []string) error {
	n, here := parent.node, parent.node.cfg.Location.Name
	if endResults(parent, marks); n.shared.owned == nil && n.shared.follower == nil {
		return nil
	}
	regions, err := n.regions.regionsOf(parent.reg.Tenant, parent.reg.Name)
	if err != nil {
		return err
	}
	body, _ := json.Marshal(marks) // it always encodes
	for _, r := range regions {
		if !r.Locations[here] {
			continue
		}
		call, cancel := context.WithTimeout(ctx, endResultsTimeout)
		_, err := n.regions.CallAt(call, here, registry.RefOf(r.Tenant, r.Name), endResultsMethod, body)
		if cancel(); err != nil && api.AsError(err).Code != api.RegionNotFound {
			return api.Fail(api.Overloaded, "ending the cursors of %s: %v", r.Name, err)
		}
	}
	return nil
}

func (d *regionDirectory) serveEndResults(_ context.Context, in regional.Inbound) ([]byte, error) {
	var names []string
	if json.Unmarshal(in.Body, &names) != nil {
		return nil, api.Fail(api.BadParameter, "the request to end results is malformed")
	}
	d.node.purges.Add(in.Ref, in.Fabric, names)
	return nil, nil
}

// awaitReaders returns when no reader passes on what it has read before a pass. Readers elsewhere are not told, because one that is cut
// off could not be. They ask about anything that they have held for fabric.MaxHold.
func awaitReaders(ctx context.Context, pass *fabric.Purge) error {
	if err := endFeeds(ctx, pass); err != nil {
		return err
	}
	return env.Sleep(ctx, env.RealClock(), fabric.MaxHold)
}
