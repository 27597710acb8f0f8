package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/election"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/meshcall"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
)

// The winner of Elections reads the other backups with these calls. Each takes a backupRequest.
const (
	restoreBatchBytes  = 1 << 20
	restoreCallTimeout = time.Minute
)

type backupRequest struct {
	Fabric string       `json:"fabric"`
	Origin clock.Origin `json:"origin,omitempty"`
	After  clock.Time   `json:"after,string"`
}

// Any location may send these calls, because no table of members is complete while a planet is restored. sharesWith guards regions.
var (
	pollCall = meshcall.Call[election.Report, election.Report]{Method: "restore-poll", From: meshcall.Anyone,
		Fabric: func(r *election.Report) string { return r.Fabric }}
	// The reply is a batch of log entries.
	logCall      = meshcall.Call[backupRequest, []byte]{Method: "restore-log", From: meshcall.Anyone, Fabric: (*backupRequest).fabricID, Reply: rpc.Opaque()}
	erasuresCall = meshcall.Call[backupRequest, *registry.DeferredErasures]{Method: "restore-erasures", From: meshcall.Anyone, Fabric: (*backupRequest).fabricID}
)

func (r *backupRequest) fabricID() string { return r.Fabric }

// HandleCalls registers the calls of elections.
func (e *Elections) HandleCalls(t *meshcall.Table) {
	pollCall.Handle(t, e.servePoll)
	logCall.Handle(t, e.serveLog)
	erasuresCall.Handle(t, e.serveErasures)
}

func (c *candidate) isRegion() bool { return registry.RefOf(c.reg.Tenant, c.reg.Name).Region != "" }

// sharesWith keeps a region's rows and erased names from a location that is a member neither by the directory nor by the backup.
func (c *candidate) sharesWith(location string) bool {
	_, wasMember := election.Members([]election.Report{c.report})[location]
	return !c.isRegion() || wasMember || c.listing.Locations[location] && !c.report.Dropped
}

// serveLog holds the lock while it reads, because the end of the candidacy deletes the copy.
func (e *Elections) serveLog(_ context.Context, from string, request backupRequest) ([]byte, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	c := e.candidate
	if c == nil || c.reg.ID != request.Fabric {
		return nil, local.NoFabric(request.Fabric)
	}
	if !c.sharesWith(from) {
		return nil, nil // the caller reports that it cannot merge this backup
	}
	batch, _, err := c.core.ReadLog(request.Origin, request.After, restoreBatchBytes)
	if errors.Is(err, fabric.ErrTrimmed) || errors.Is(err, fabric.ErrUnlinked) {
		return nil, nil
	}
	return batch, err
}

func (e *Elections) serveErasures(_ context.Context, from string, request backupRequest) (*registry.DeferredErasures, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	c := e.candidate
	if c == nil || c.reg.ID != request.Fabric {
		return nil, local.NoFabric(request.Fabric)
	}
	if !c.sharesWith(from) {
		return &registry.DeferredErasures{Unknown: true}, nil
	}
	applied, err := restoredRegion{core: c.core}.erasedSubjects()
	if err != nil {
		return nil, err
	}
	return c.reg.Erasures.With(registry.DeferredErasures{Subjects: applied, Unknown: true}), nil
}

// merge adds the commits and the erasures of another location's backup to the winner's.
func (e *Elections) merge(ctx context.Context, c *candidate, from election.Report) error {
	if len(from.Logs) == 0 || from.Dropped {
		return nil
	}
	copied := 0
	err := election.Merge{Into: c.core, From: from.Copy, WallMs: e.Env.Clock.WallMs, Read: func(origin clock.Origin, after clock.Time) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, restoreCallTimeout)
		defer cancel()
		batch, err := logCall.Send(ctx, e.Location, from.Address, backupRequest{c.reg.ID, origin, after})
		if copied += len(batch); copied > restoreBatchBytes {
			e.setReason(fmt.Sprintf("the merge of another backup, of which it has read %d MiB", copied>>20))
		}
		return batch, err
	}}.Run()
	switch {
	case errors.Is(err, election.ErrDiverged) && e.DiscardDiverged:
		text := fmt.Sprintf("fabric %s continues without the backup of %s: that location saves the missing writes in a salvage file", c.reg.Name, from.Location)
		e.Log.Warn(text, "fabric", c.reg.ID)
		e.Note(local.Warn, "salvage", c.reg.Tenant, "%s", text)
	case err != nil:
		return err
	case copied > 0:
		e.Log.Info("merged the writes that only another backup had", "fabric", c.reg.ID, "from", from.Location, "bytes", copied)
	}
	if !c.isRegion() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, restoreCallTimeout)
	defer cancel()
	erasures, err := erasuresCall.Send(ctx, e.Location, from.Address, backupRequest{Fabric: c.reg.ID})
	if err == nil {
		e.mu.Lock()
		defer e.mu.Unlock()
		// The restore of an only member has applied its own list already, or has warned that it had none.
		c.reg.Erasures = cmp.Or(c.reg.Erasures, &registry.DeferredErasures{}).With(*cmp.Or(erasures, &registry.DeferredErasures{}))
	}
	return err
}
