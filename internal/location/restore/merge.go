package restore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/election"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
)

// The winner of Elections reads the other backups with these calls. Each takes a backupRequest.
const (
	MethodLog      = "restore-log"      // replies with a batch of log entries
	MethodErasures = "restore-erasures" // replies with registry.DeferredErasures

	restoreBatchBytes  = 1 << 20
	restoreCallTimeout = time.Minute
)

type backupRequest struct {
	Fabric string       `json:"fabric"`
	Origin clock.Origin `json:"origin,omitempty"`
	After  clock.Time   `json:"after,string"`
}

func (c *candidate) isRegion() bool { return registry.RefOf(c.reg.Tenant, c.reg.Name).Region != "" }

// sharesWith keeps a region's rows and erased names from a location that is a member neither by the directory nor by the backup.
func (c *candidate) sharesWith(location string) bool {
	_, wasMember := election.Members([]election.Report{c.report})[location]
	return !c.isRegion() || wasMember || c.listing.Locations[location] && !c.report.Dropped
}

// ServeBackup holds the lock while it reads, because the end of the candidacy deletes the copy.
func (e *Elections) ServeBackup(from, method string, body []byte) ([]byte, error) {
	var request backupRequest
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, &mesh.CallError{Code: "malformed", Message: err.Error()}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	c := e.candidate
	if c == nil || c.reg.ID != request.Fabric {
		return nil, local.NoFabric(request.Fabric)
	}
	switch shared := c.sharesWith(from); {
	case method == MethodErasures && !shared:
		return json.Marshal(registry.DeferredErasures{Unknown: true})
	case !shared:
		return nil, nil // the caller reports that it cannot merge this backup
	case method == MethodErasures:
		applied, err := restoredRegion{core: c.core}.erasedSubjects()
		if err != nil {
			return nil, err
		}
		return json.Marshal(c.reg.Erasures.With(registry.DeferredErasures{Subjects: applied, Unknown: true}))
	}
	batch, _, err := c.core.ReadLog(request.Origin, request.After, restoreBatchBytes)
	if errors.Is(err, fabric.ErrTrimmed) || errors.Is(err, fabric.ErrUnlinked) {
		return nil, nil
	}
	return batch, err
}

// merge adds the commits and the erasures of another location's backup to the winner's.
func (e *Elections) merge(ctx context.Context, c *candidate, from election.Report) error {
	if len(from.Logs) == 0 || from.Dropped {
		return nil
	}
	call := func(method string, origin clock.Origin, after clock.Time) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, restoreCallTimeout)
		defer cancel()
		body, _ := json.Marshal(backupRequest{c.reg.ID, origin, after}) // these types cannot fail
		return e.Call(ctx, from.Address, method, body)
	}
	copied := 0
	err := election.Merge{Into: c.core, From: from.Copy, WallMs: e.Env.Clock.WallMs, Read: func(origin clock.Origin, after clock.Time) ([]byte, error) {
		batch, err := call(MethodLog, origin, after)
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
	var erasures registry.DeferredErasures
	reply, err := call(MethodErasures, 0, 0)
	if err == nil {
		err = json.Unmarshal(reply, &erasures)
	}
	if err == nil {
		e.mu.Lock()
		defer e.mu.Unlock()
		// The restore of an only member has applied its own list already, or has warned that it had none.
		c.reg.Erasures = cmp.Or(c.reg.Erasures, &registry.DeferredErasures{}).With(erasures)
	}
	return err
}
