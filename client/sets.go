package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
)

// The states of a ReplicaSet.
const (
	SetUp   = "up"
	SetDown = "down" // it has no owner, or is cut off from the set that was asked
)

// ReplicaSet is a group of machines that store the same data. For one that is down, the figures are the last known ones, if any.
type ReplicaSet struct {
	Name      string             `json:"name"`
	State     string             `json:"state"`
	URL       string             `json:"url"`
	Draining  bool               `json:"draining"`
	Detail    string             `json:"detail"` // what its drain waits for
	FreeBytes int64              `json:"freeBytes"`
	DiskBytes int64              `json:"diskBytes"`
	Busy      float64            `json:"busy"` // of its busiest machine, from 0 to 1
	Machines  []MachinePlacement `json:"machines"`
	Scopes    []SetScope         `json:"scopes"`
}

// SetScope is a set's copy of a fabric, or of a region or shard such as shop.s3of16.
type SetScope struct {
	Tenant    string     `json:"tenant"`
	Fabric    string     `json:"fabric"`
	Bytes     int64      `json:"bytes"`   // an estimate of its size on disk
	Passive   bool       `json:"passive"` // another set serves it
	Move      *ScopeMove `json:"move,omitempty"`
	MoveError string     `json:"moveError,omitempty"` // why its last move has failed
}

// ScopeMove is a move to another set that is under way.
type ScopeMove struct {
	To          string `json:"to"`
	CopiedBytes int64  `json:"copiedBytes"` // of SetScope.Bytes
	WaitsFor    string `json:"waitsFor"`    // what delays it, if anything
}

// Sets manages the replica sets of a location. Its client needs a single URL, and the credentials of the installation's operator.
type Sets struct {
	Client *Client
	// HandoverTimeout is how long a wait goes on while the location does not answer. Zero means 30 seconds.
	HandoverTimeout time.Duration
}

func (s Sets) do(ctx context.Context, c *call, result any) error {
	if err := s.Client.single("managing replica sets"); err != nil {
		return err
	}
	c.path, c.absolute = "/_api/sets"+c.path, true
	return s.Client.do(ctx, c, &struct {
		Result any `json:"result"`
	}{result})
}

// List returns the sets by name. A location without the setting machine.name has none.
func (s Sets) List(ctx context.Context) (list []ReplicaSet, err error) {
	err = s.do(ctx, &call{method: http.MethodGet, repeat: repeatSafe}, &list)
	return list, err
}

// Move moves a fabric, region or shard to a set, and returns when that serves it. The move goes on if ctx ends. progress may be nil.
func (s Sets) Move(ctx context.Context, move FabricMove, set string, progress func(SetScope)) error {
	// The reply fills in the tenant.
	if err := s.do(ctx, &call{method: http.MethodPost, path: "/" + url.PathEscape(set) + "/fabrics", body: move, repeat: repeatSafe}, &move); err != nil {
		return err
	}
	return s.await(ctx, func(list []ReplicaSet) (bool, error) { return hasMoved(list, move, set, progress) })
}

func hasMoved(list []ReplicaSet, move FabricMove, target string, progress func(SetScope)) (moved bool, err error) {
	var exists, unlisted bool // unlisted: the directory does not have the handover yet
	for _, set := range list {
		for _, scope := range set.Scopes {
			if scope.Tenant != move.Tenant || scope.Fabric != move.Fabric {
				continue
			}
			switch exists = true; {
			case scope.Passive:
				unlisted = unlisted || scope.Move != nil && scope.Move.To == target
			case set.Name == target:
				moved = true
			case set.State == SetUp && (scope.Move == nil || scope.Move.To != target):
				err = fmt.Errorf("%s stays in set %s: %s", move.Fabric, set.Name, cmp.Or(scope.MoveError, "the move was cancelled; the log of that set says why"))
			case progress != nil:
				scope.Move = cmp.Or(scope.Move, &ScopeMove{To: target, WaitsFor: "set " + set.Name + " does not answer"})
				progress(scope)
			}
		}
	}
	if moved {
		return !unlisted || list[0].State == SetDown, nil // the first set writes the directory
	}
	if !exists {
		return false, fmt.Errorf("%s is no longer at the location", move.Fabric)
	}
	return false, err
}

// CancelMove ends the move to a set, if there is one. It fails if that set already serves the fabric.
func (s Sets) CancelMove(ctx context.Context, move FabricMove, set string) error {
	c := &call{method: http.MethodDelete, path: "/" + url.PathEscape(set) + "/moves/" + url.PathEscape(move.Fabric), repeat: repeatSafe}
	if move.Tenant != "" {
		c.query = url.Values{"tenant": {move.Tenant}}
	}
	return s.do(ctx, c, nil)
}

// PlannedMove is a move that would balance the sets.
type PlannedMove struct {
	FabricMove
	From   string `json:"from"`
	To     string `json:"to"`
	Bytes  int64  `json:"bytes"`
	Reason string `json:"reason"` // drain, disk, processor, shards or count
}

// Plan returns the moves that would balance the sets, in order. It starts none.
func (s Sets) Plan(ctx context.Context) (moves []PlannedMove, err error) {
	err = s.do(ctx, &call{method: http.MethodGet, path: "/moves/plan", repeat: repeatSafe}, &moves)
	return moves, err
}

// DrainProgress says what a draining set has yet to move.
type DrainProgress struct {
	Scopes   int
	Bytes    int64
	WaitsFor string
}

// Drain moves all but the fabrics _system off a set, and waits for that. The drain goes on if ctx ends. progress may be nil.
func (s Sets) Drain(ctx context.Context, set string, progress func(DrainProgress)) error {
	if err := s.do(ctx, &call{method: http.MethodPost, path: "/" + url.PathEscape(set) + "/drain", repeat: repeatSafe}, nil); err != nil {
		return err
	}
	return s.await(ctx, func(list []ReplicaSet) (bool, error) {
		i := slices.IndexFunc(list, func(r ReplicaSet) bool { return r.Name == set })
		if i < 0 || !list[i].Draining {
			return false, fmt.Errorf("another request has ended the drain of set %s", set)
		}
		left := DrainProgress{WaitsFor: list[i].Detail}
		for _, scope := range list[i].Scopes {
			if move := cmp.Or(scope.Move, new(ScopeMove)); move.To != "" || !scope.Passive && scope.Fabric != "_system" {
				left = DrainProgress{left.Scopes + 1, left.Bytes + scope.Bytes - move.CopiedBytes, cmp.Or(left.WaitsFor, move.WaitsFor)}
			}
		}
		if progress != nil {
			progress(left)
		}
		return left.Scopes == 0, nil
	})
}

// Undrain takes a set back into service. A move that is under way continues.
func (s Sets) Undrain(ctx context.Context, set string) error {
	return s.do(ctx, &call{method: http.MethodPut, path: "/" + url.PathEscape(set), repeat: repeatSafe}, nil)
}

// Remove takes a drained set out of the location. Its machines stop, and keep their data folders.
func (s Sets) Remove(ctx context.Context, set string) error {
	return s.do(ctx, &call{method: http.MethodDelete, path: "/" + url.PathEscape(set), repeat: repeatUnsent}, nil)
}

// await polls the sets until check is done or fails. It outlasts a change of owner.
func (s Sets) await(ctx context.Context, check func([]ReplicaSet) (done bool, err error)) error {
	clock := s.Client.machine.Clock
	for attempt, answeredAt := 0, clock.Monotonic(); ; attempt++ {
		list, err := s.List(ctx)
		switch {
		case err == nil:
			if done, err := check(list); done || err != nil {
				return err
			}
			answeredAt = clock.Monotonic()
		case StatusOf(err)/100 == 4, clock.Monotonic()-answeredAt > cmp.Or(s.HandoverTimeout, defaultHandoverTimeout):
			return errors.Join(errWaitEnded, err)
		}
		if err := env.Sleep(ctx, clock, backoff.Policy{Min: handoverPollInterval, Max: time.Second / 2}.Delay(attempt)); err != nil {
			return errors.Join(errWaitEnded, err)
		}
	}
}

var errWaitEnded = errors.New("the location continues the work, but the wait for it has ended")
