package erasure

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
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
func (s *Service) endResults(h local.Copy, subjects []string) {
	s.Results.Add(h.Named().Ref(), h.Fabric(), subjects)
}

// endResultsCall is endResults for a region of the caller's location.
var endResultsCall = call.Call[[]string, call.None]{Method: "end-results.1", From: call.ThisLocation, To: call.Region, Shows: region.HashData, Reply: call.Empty()}

const endResultsTimeout = 3 * time.Second

// endParentResults is endResults for a parent. Its regions on other machines read their own copies of it, so they are told too.
func (s *Service) endParentResults(ctx context.Context, parent local.Copy, marks []string) error {
	if s.endResults(parent, marks); !s.SeveralMachines {
		return nil
	}
	ref := parent.Named().Ref()
	regions, err := s.Regions.List(ref.Tenant, ref.Fabric)
	if err != nil {
		return err
	}
	for _, r := range regions {
		ref.Region = r.Name
		if listed, _ := s.Regions.Catalog().Region(ref); !listed.Locations[s.Name] {
			continue
		}
		waiting, cancel := context.WithTimeout(ctx, endResultsTimeout)
		_, err := endResultsCall.SendAt(waiting, s.Regions, s.Name, ref, marks)
		if cancel(); err != nil && errcode.From(err).Code != errcode.RegionNotFound {
			return errcode.Fail(errcode.Overloaded, "ending the cursors of %s: %v", ref.FabricName(), err)
		}
	}
	return nil
}

// awaitReaders returns when no reader passes on what it has read before a pass. Readers elsewhere are not told, because one that is cut
// off could not be. They ask about anything that they have held for fabric.MaxHold.
func awaitReaders(ctx context.Context, pass *fabric.Purge) error {
	if err := endFeeds(ctx, pass); err != nil {
		return err
	}
	return env.Sleep(ctx, env.RealClock(), fabric.MaxHold)
}
