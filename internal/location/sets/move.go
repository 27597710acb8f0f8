package sets

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric/layout"
	web_ "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/replication/physical"
)

// The points of a move at which tests crash or cut the sets.
const (
	stepCopying    = "copying"     // the target has accepted the offer
	stepClosed     = "closed"      // the source holds requests, and has closed the scope
	stepHandedOver = "handed-over" // it has committed the handover
	stepApplied    = "applied"     // the target has applied it
	stepServing    = "serving"     // the target serves, and the directory does not say so yet
)

const (
	// busyTimeout is how long a move whose target is ready waits for the scope to be free.
	busyTimeout = 30 * time.Second
)

// setMove takes a scope from this set to another. The target is stored with the scope's copy, so a move continues after a crash.
type setMove struct {
	set   *Set
	scope registry.Named
	copy  *physical.Copy

	target string
	stop   context.CancelFunc

	copied  atomic.Int64
	waitsOn atomic.Pointer[error] // why the last attempt has not ended the move
	failure atomic.Pointer[error] // why the move was cancelled
	done    chan struct{}
	err     error // valid once done is closed
}

// beginMove starts to move a scope that this set serves, or returns the move that is under way. With force it may end requests.
// The move is nil if this set is the target. After the code Overloaded the caller may ask again.
func (s *Set) beginMove(name registry.FabricName, target string, force bool) (*setMove, error) {
	s.moving.Lock()
	defer s.moving.Unlock()
	h, inTransit := s.served(name), api.Fail(api.Overloaded, "%s is arriving in set %s or leaving it: repeat the request", name.Name, s.name)
	if h == nil || s.ctx.Err() != nil { // Close may be past its wait for background work
		return nil, inTransit
	}
	c := s.copies.Copy(h.Named().Number)
	status := c.Status()
	switch {
	case !status.Serving, status.Target == "" && s.runningMove(name) != nil:
		return nil, inTransit
	case status.Target != "" && status.Target != target:
		return nil, api.Fail(api.Refused, "%s is moving to set %s: wait for that, or cancel it", name.Name, status.Target)
	case target == s.name:
		return nil, nil
	case name.Name == registry.SystemID:
		return nil, api.Fail(api.Refused, "set %s serves every fabric %s; its regions and shards can move", registry.FirstSet, registry.SystemID)
	}
	catalog := s.catalog()
	if err := catalog.checkTarget(target); err != nil {
		return nil, err
	}
	if status.Target == "" { // a repeated request must not redirect the move to a later set of that name
		status.TargetID = catalog.Sets[target].ID
	}
	if err := c.BeginMove(target, status.TargetID, force || status.Force); errors.Is(err, physical.ErrPassive) {
		return nil, inTransit
	} else if err != nil {
		return nil, err
	}
	return s.continueMove(h.Named()), nil
}

// checkTarget refuses a set that takes no scopes.
func (c *Catalog) checkTarget(set string) error {
	if _, exists := c.Sets[set]; !exists && len(c.Sets) > 0 {
		return api.Fail(api.Refused, "set %s no longer exists", set)
	}
	if c.Sets[set].Draining {
		return api.Fail(api.Refused, "set %s is draining: choose another, or run `selvedge machine add --set %[1]s`", set)
	}
	return nil
}

// formerTargetSeparator joins the name and the id of a set whose name another set has taken. No name contains it.
const formerTargetSeparator = ":"

// targetOf names the set to which a copy has handed its scope. If that set has a successor, the result is the name of no current set.
func (c *Catalog) targetOf(status physical.Status) string {
	if record, exists := c.Sets[status.Set]; exists && status.TargetID != "" && record.ID != status.TargetID {
		return status.Set + formerTargetSeparator + status.TargetID
	}
	return status.Set
}

// runningMove returns nil if the last move of a scope has ended.
func (s *Set) runningMove(name registry.FabricName) *setMove {
	entry, found := s.moves.Load(name)
	if !found {
		return nil
	}
	m := entry.(*setMove)
	select {
	case <-m.done:
		return nil
	default:
		return m
	}
}

// continueMove runs the stored move of a scope, if there is one and it is not running. The caller holds s.moving.
func (s *Set) continueMove(scope registry.Named) *setMove {
	c := s.copies.Copy(scope.Number)
	if running := s.runningMove(scope.FabricName()); running != nil || c.Status().Target == "" {
		return running
	}
	ctx, stop := context.WithCancel(s.ctx)
	m := &setMove{set: s, scope: scope, copy: c, target: c.Status().Target, stop: stop, done: make(chan struct{})}
	s.moves.Store(scope.FabricName(), m)
	s.location.Go(func(ownership context.Context) {
		defer stop()
		m.err = m.run(ctx)
		if failure := m.failure.Load(); failure != nil && m.err != nil {
			m.err = *failure
			_, _ = s.offer(ownership, m.target, moveOffer{Scope: scopeIDOf(scope), Withdrawn: true}) // the lease of the copy ends in any case
		}
		s.moving.Lock()
		defer s.moving.Unlock()
		if m.err == nil {
			s.moves.Delete(scope.FabricName())
		}
		close(m.done)
	})
	return m
}

// cancelMove succeeds if the scope is then neither in the target nor on its way there.
func (s *Set) cancelMove(name registry.FabricName, target string) error {
	s.moving.Lock()
	defer s.moving.Unlock()
	h, m := s.served(name), s.runningMove(name)
	if h != nil {
		m = s.continueMove(h.Named()) // a new owner may not have come to it yet
	}
	tooLate := api.Fail(api.Refused, "the move of %s is past its handover, and cannot be cancelled: move it back", name.Name)
	switch {
	case m != nil && m.target != target && m.failure.Load() == nil:
		return api.Fail(api.Refused, "%s is moving to set %s, not to %s: name that set", name.Name, m.target, target)
	case target == s.name, m == nil && h == nil:
		return tooLate
	case m == nil:
		return nil
	}
	err := m.abandon(api.Fail(api.Refused, "the move of %s to set %s was cancelled", name.Name, target))
	if errors.Is(err, physical.ErrPassive) {
		return tooLate
	}
	return err
}

// abandon deletes the stored move, which rules out its handover. The caller holds set.moving.
func (m *setMove) abandon(reason error) error {
	if !m.failure.CompareAndSwap(nil, &reason) { // first, so that a report without the move has the reason
		return nil
	}
	if err := m.copy.BeginMove("", "", false); err != nil {
		m.failure.Store(nil)
		return err
	}
	m.stop()
	m.set.monitor.cancelledMoves.Add(1)
	m.set.log.Warn("a move to another set is cancelled", "fabric", m.scope.ID, "because", reason)
	m.set.location.Note(local.Warn, "fabric", m.scope.Tenant, "fabric %q stays in set %s: %s", m.scope.Name, m.set.name, moveErrorText(reason))
	return nil
}

// moveErrorText leaves out the code of an error of the catalogue.
func moveErrorText(err error) string {
	if e, ok := errors.AsType[*api.Error](err); ok {
		return e.Message
	}
	return err.Error()
}

// describe adds the progress or the failure of the move.
func (m *setMove) describe(scope *web_.SetScope) {
	if failure := m.failure.Load(); failure != nil {
		scope.MoveError = moveErrorText(*failure)
		return
	}
	scope.CopiedBytes = min(m.copied.Load(), scope.Bytes)
	if err := m.waitsOn.Load(); err != nil && !errors.Is(*err, physical.ErrNotReady) {
		scope.WaitsFor = moveErrorText(*err)
	}
}

// wait returns the outcome of the move, which goes on if ctx ends first.
func (m *setMove) wait(ctx context.Context) error {
	select {
	case <-m.done:
		return m.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (m *setMove) run(ctx context.Context) error {
	s := m.set
	var giveUpAt time.Duration
	for attempt := 0; ; attempt++ {
		status := m.copy.Status()
		if status.Target == "" {
			return api.Fail(api.Refused, "the move of %s was cancelled", m.scope.Name)
		}
		began := s.env.Clock.Monotonic()
		err := m.attempt(ctx, &status)
		if err == nil {
			return nil
		}
		m.waitsOn.Store(&err)
		pause := backoff.Policy{Min: 2 * time.Millisecond, Max: 50 * time.Millisecond}.Delay(attempt)
		if now := s.env.Clock.Monotonic(); errors.Is(err, machineroute.ErrBusy) || errors.As(err, new(MoveRefusedError)) {
			pause += 4 * (now - began) // the attempt may have held requests
			if giveUpAt = cmp.Or(giveUpAt, now+busyTimeout); now > giveUpAt {
				return m.cancel(api.Fail(api.Refused, "%s cannot move: %v; repeat the move later, or end open requests with force", m.scope.Name, err))
			}
		} else if api.AsError(err).Code == api.Refused {
			return m.cancel(err)
		}
		if env.Sleep(ctx, s.env.Clock, pause) != nil {
			return api.Fail(api.ShuttingDown, "set %s changes its owner, who continues the move", m.set.name)
		}
	}
}

func (m *setMove) cancel(reason error) error {
	m.set.moving.Lock()
	defer m.set.moving.Unlock()
	return cmp.Or(m.abandon(reason), reason)
}

// storedBytes estimates the size of a scope on disk.
func (s *Set) storedBytes(number uint32) int64 { return ScopeBytes(s.db, number) }

// ScopeBytes is storedBytes for any store.
func ScopeBytes(db Store, number uint32) int64 {
	prefix := layout.Prefix(number)
	bytes, _ := db.Size(prefix, layout.End(prefix)) // a failed store stops the set
	return bytes
}

// attempt offers the scope, and hands it over if the target is ready.
func (m *setMove) attempt(ctx context.Context, status *physical.Status) error {
	s := m.set
	catalog := s.catalog()
	listed := catalog.Listed(m.scope.FabricName())
	if h := s.scopes.ByID(m.scope.ID); ctx.Err() == nil && (h == nil || h.Named() != m.scope) {
		return scopeGoneError(m.scope.Name)
	}
	if err := catalog.checkTarget(status.Target); err != nil {
		return err
	}
	if !status.MayOffer(listed) {
		return api.Fail(api.Overloaded, "the directory does not have the last move yet")
	}
	offer := moveOffer{Scope: scopeIDOf(m.scope), TargetID: status.TargetID, Epoch: status.NextEpoch(listed), Bytes: s.storedBytes(m.scope.Number)}
	if ref := registry.RefOf(m.scope.Tenant, m.scope.Name); ref.Region != "" {
		if parent := s.scopes.ByName(registry.FabricName{Tenant: ref.Tenant, Name: ref.Fabric}); parent != nil {
			offer.ParentBytes = s.storedBytes(parent.Named().Number)
		}
	}
	reply, err := s.offer(ctx, status.Target, offer)
	if err != nil {
		return err
	}
	m.copied.Store(reply.Copied)
	s.cfg.OnMoveStep(stepCopying)
	if !reply.Ready || !m.copy.MaySuspend(status.Target) {
		return physical.ErrNotReady
	}
	s.holds.handovers.RLock()
	defer s.holds.handovers.RUnlock()
	if s.holds.isHeld(s.env.Clock.Monotonic()) {
		return api.Fail(api.Overloaded, "a backup of the location is running")
	}
	return s.mover.Suspend(ctx, m.scope, status.Force, func(closed Suspended) error { return m.handOver(ctx, closed, status.Target, offer) })
}

// handOver passes a suspended scope to the target, or opens it here again.
func (m *setMove) handOver(ctx context.Context, closed Suspended, target string, offer moveOffer) error {
	s := m.set
	reg := *closed.Registration()
	reg.Passive, reg.Founders = true, s.catalog().Listings[reg.FabricName()].LiveFounders()
	p := s.addPassive(reg)
	closed.MarkPassive()
	if s.isParent(closed) {
		if err := p.openFabric(); err != nil {
			return s.owner.RestartOnError(err)
		}
	}
	s.cfg.OnMoveStep(stepClosed)
	offer.Memory = closed.TakeMemory()
	if err := m.commit(ctx, closed, target, offer); err != nil {
		// If the outcome of the commit is unknown, this machine is deposed, and the store refuses to open the scope.
		if replica := p.open.Swap(nil); replica != nil {
			_ = replica.Retire() // it was only read
		}
		defer s.passives.CompareAndDelete(reg.FabricName(), p)
		return cmp.Or(closed.Reopen(offer.Memory), error(MoveRefusedError(err.Error())))
	}
	s.cfg.OnMoveStep(stepHandedOver)
	if err := errors.Join(s.registry.Set(reg), closed.Close()); err != nil {
		return s.owner.RestartOnError(err)
	}
	p.removableAt = s.env.Clock.Monotonic() + m.set.cfg.DrainTimeout
	s.location.Go(p.run)
	m.awaitTarget(ctx, target, offer)
	closed.Release()
	return nil
}

// commit writes the handover once the target has everything before it.
func (m *setMove) commit(ctx context.Context, closed Suspended, target string, offer moveOffer) error {
	s := m.set
	payload := registry.HandoverPayload{Registration: *closed.Registration(), Admissions: map[string]cluster.Admission{}}
	_, members := closed.Fabric().Known()
	for _, other := range members.Remaining() {
		admission, err := s.registry.Admission(m.scope.ID, other.Name)
		if err != nil {
			return err
		}
		if admission.Nonce != "" && closed.Fabric().Seen().At(other.Origin) == 0 { // a member that has written has got its reply
			payload.Admissions[other.Name] = admission
		}
	}
	data, err := json.Marshal(payload)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, m.set.cfg.DrainTimeout)
	defer cancel()
	if _, err := m.set.offer(ctx, target, offer); err != nil {
		return err
	}
	if m.copy.Await(ctx, func() bool { return m.copy.HasCaughtUp(target) }) != nil {
		return physical.ErrNotReady
	}
	return m.copy.HandOver(target, s.catalog().Listed(m.scope.FabricName()), data)
}

// awaitTarget gives the target a moment to open the scope. It would send earlier requests back.
func (m *setMove) awaitTarget(ctx context.Context, target string, offer moveOffer) {
	ctx, cancel := context.WithTimeout(ctx, m.set.cfg.DrainTimeout)
	defer cancel()
	offer.HandedOver, offer.Memory = true, nil
	for env.Sleep(ctx, m.set.env.Clock, 2*time.Millisecond) == nil {
		if reply, err := m.set.offer(ctx, target, offer); err != nil || reply.Serving {
			return
		}
	}
}
