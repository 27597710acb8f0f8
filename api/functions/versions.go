package functions

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/reply"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
)

// An application switches its code, schemas and roles in one commit, which can fall between the lookup of a function and its transaction.
// This file keeps the code of one version from meeting the schemas or the rights of another.

const (
	switchPollInterval = 5 * time.Millisecond
	// switchTimeout is how long a call waits for a switch that has reached only one of its scopes or locations.
	switchTimeout = 3 * time.Second
	// lostSwitchMs is the age from which a switch that only a region knows of counts as lost with an evicted location.
	lostSwitchMs = 30_000
)

var errSuperseded = fmt.Errorf("the function was replaced: %w", compute.ErrRestart)

func supersededError(fn *Deployment) error {
	return api.Fail(api.Overloaded, "%s is switching to another version, and the call has written nothing", fn.Name).WithCause(errSuperseded)
}

// callActive runs the call of a client, and begins again with the new version if fn is superseded.
func (f Verbs) callActive(ctx context.Context, c *api.Call, fn *Deployment, by invocation, event []byte) ([]byte, error) {
	for waited := time.Duration(0); waited < switchTimeout; {
		if err := c.Readmit(ctx); err != nil {
			return nil, err
		}
		if by.caller != nil {
			*by.caller = c.Identity
		}
		out, err := f.follow(ctx, c, f.newJob(c, fn, by, event))
		if err != nil || !out.Superseded {
			return out.Result, err
		}
		next, err := function.Find(ctx, c.Fabric, fn.Name)
		if kind, _ := by.trigger.Get("type"); err == nil && kind.Str() == "http" && !next.Public {
			err = function.ErrNotFound
		}
		if err != nil {
			return nil, reply.Translate(err, fn.Name)
		}
		if next.Version == fn.Version && next.SwitchedAt == fn.SwitchedAt { // only the location of its region has the switch
			waited += 20 * switchPollInterval
			c.Work().Wait(ctx, func() { _ = env.Sleep(ctx, f.service.Compute.Clock, 20*switchPollInterval) }) // the next attempt notices the end of ctx
		}
		if fn = &next; fn.Action && c.Detach != nil {
			ctx = c.Detach()
		}
	}
	return nil, supersededError(fn)
}

// checkVersion runs at the start of a transaction. It fails if a switch has replaced the function. An action cannot begin again, so it
// writes as the old version instead.
func (h *functionHost) checkVersion() error {
	f, tx := h.call.Fabric, h.call.Tx()
	if f.Scope.Region != "" && h.isMidSwitch(tx.View().Ground().Schema) {
		return h.awaitSwitch()
	}
	if !h.function.Action && h.call.IsOutdated() {
		return supersededError(h.function)
	}
	// An action whose code has stayed may still hold rows that it has read before their migration.
	if isOlder := h.function.Action && h.function.SwitchedAt < f.MigratedAt(); !isOlder {
		if superseded, err := h.isSuperseded(); !superseded {
			return err
		}
	}
	if !h.function.Action {
		return supersededError(h.function)
	}
	tx.WriteAs(schema.OldVersion, schema.Author{SwitchedAt: h.function.SwitchedAt})
	return nil
}

// keepVersion ties an action to the active version until restore is called, unless that has superseded it or its caller's rights.
func (h *functionHost) keepVersion(j *job) (restore func(), superseded bool, err error) {
	dated := *j.Function // a trigger keeps its function over the switches that do not replace it
	dated.SwitchedAt = max(dated.SwitchedAt, changeset.SwitchedAt(h.call.Fabric))
	if superseded, err = h.isSuperseded(); superseded || err != nil || j.Caller != nil && h.call.IsOutdated() {
		return nil, err == nil, err
	}
	j.Function, h.function = &dated, &dated
	return h.call.KeepVersion(dated.SwitchedAt), false, nil
}

// isSuperseded reports whether a switch has replaced or removed the function since its lookup.
func (h *functionHost) isSuperseded() (bool, error) {
	if changeset.SwitchedAt(h.call.Fabric) <= h.function.SwitchedAt {
		return false, nil
	}
	active, err := function.Find(h.ctx, h.call.Fabric, h.function.Name)
	if err != nil && !errors.Is(err, function.ErrNotFound) {
		return false, err
	}
	return active.Version != h.function.Version, nil
}

// isMidSwitch reports whether the schema of a region, its parent and the function are from different sides of a switch. The three
// arrive separately.
func (h *functionHost) isMidSwitch(regional *schema.Schema) bool {
	f := h.call.Fabric
	parent, switchedAt := f.Scope.Parent(), changeset.SwitchedAt(f)
	if switchedAt == 0 || parent == nil {
		return false
	}
	newest := h.function.SwitchedAt
	for _, d := range regional.Definitions() {
		own, exists := regional.Collection(d.Name)
		if original, ok := parent.Collection(d.Name); ok && exists {
			if own.SwitchedAt < original.SwitchedAt {
				return f.WritesRefused() == nil // otherwise it can neither take the copy nor write
			}
			newest = max(newest, own.SwitchedAt)
		}
	}
	return newest > max(switchedAt, h.service.Now()-lostSwitchMs)
}

// awaitSwitch waits for the rest of a switch, and returns the error that repeats the transaction.
func (h *functionHost) awaitSwitch() (err error) {
	h.call.Work().Wait(h.ctx, func() {
		for waited := time.Duration(0); err == nil && h.isMidSwitch(h.call.Fabric.Schema()); waited += switchPollInterval {
			if err = env.Sleep(h.ctx, h.service.Compute.Clock, switchPollInterval); waited >= switchTimeout {
				err = api.Fail(api.Overloaded, "region %s has only a part of the application's new version", h.call.Fabric.Scope.Region)
			}
		}
	})
	if err != nil {
		return err
	}
	return api.Fail(api.WriteConflict, "the application has switched to another version")
}
