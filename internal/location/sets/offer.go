package sets

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// callOffer asks the target of a move to copy a scope. The source repeats it until the target serves.
const callOffer = "offer"

const (
	// offerTimeout ends the wait for a target that answers pings, but no offer.
	offerTimeout = 8 * time.Second
	// maxOfferDelay is how long an offer may travel before the clocks seem to differ.
	maxOfferDelay = time.Second
)

type moveOffer struct {
	Scope  ScopeID
	Source string
	Epoch  uint64 // of the handover
	Bytes  int64  // of the scope on disk
	Level  uint32 // the source's feature level
	WallMs int64

	Encrypted bool   // the source encrypts its files
	TargetID  string // of the set for which the move has begun; empty from older versions

	ParentBytes int64   // of the parent of a region
	Withdrawn   bool    // the move is cancelled
	HandedOver  bool    // the target can no longer refuse
	Memory      *Memory // sent once, just before the handover
}

// Memory is the state that moves with a scope unless a set crashes.
type Memory struct {
	Carryover *api.Carryover
	Confirmed bool // see fabric.Config
}

type offerReply struct {
	Copied  int64 // bytes on disk
	Ready   bool  // it has all pages, and can read the scope's parent
	Serving bool
}

func (s *Set) offer(ctx context.Context, target string, o moveOffer) (offerReply, error) {
	ctx, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()
	o.Source, o.Level, o.WallMs = s.name, s.cfg.Level, s.cfg.Clocks.WallMs()
	o.Encrypted, _ = s.db.Encryption()
	return Call[offerReply](ctx, s, target, callOffer, o)
}

// accept runs on the target. The code Refused ends the move; after any other error the source asks again.
func (s *Set) accept(_ context.Context, o moveOffer) (reply offerReply, err error) {
	name := o.Scope.FabricName()
	if h := s.scopes.ByID(o.Scope.ID); h != nil && o.HandedOver && !h.IsPassive() {
		return offerReply{Serving: true}, nil
	}
	if o.Withdrawn {
		if p := s.passive(name); p != nil {
			p.expectedBytes.Store(0)
			p.neededUntil.Store(0)
		}
		return reply, nil
	}
	if id, _, err := s.registry.Identity(); err != nil {
		return reply, err
	} else if o.TargetID != "" && o.TargetID != id.SetID {
		return reply, api.Fail(api.Refused, "set %s has been replaced since the move began: repeat the move", s.name)
	}
	catalog := s.catalog()
	l := catalog.Listings[name]
	if l.ID != o.Scope.ID || !catalog.Listed(name).Accepts(o.Epoch) {
		return reply, api.Fail(api.Overloaded, "sets %s and %s have different directories", o.Source, s.name)
	}
	if !o.HandedOver {
		if err := s.checkOffer(&o); err != nil {
			return reply, err
		}
	}
	p, err := s.keepPassive(passiveRegistration(l), o.Source)
	if err != nil {
		return reply, err
	}
	if !o.HandedOver {
		p.memory.Store(o.Memory)
	}
	hasParent, err := s.keepParent(l)
	status := p.copy.Status()
	for name, bytes := range o.sizes() {
		if p := s.passive(name); p != nil {
			p.expectedBytes.Store(bytes)
		}
	}
	return offerReply{Copied: o.Bytes - p.missingBytes(o.Bytes), Ready: hasParent && !status.Partial}, err
}

// sizes returns the bytes of each copy that the target needs.
func (o *moveOffer) sizes() map[registry.FabricName]int64 {
	sizes := map[registry.FabricName]int64{{Tenant: o.Scope.Tenant, Name: registry.RefOf(o.Scope.Tenant, o.Scope.Name).Fabric}: o.ParentBytes}
	sizes[o.Scope.FabricName()] = o.Bytes
	return sizes
}

// missingBytes estimates how much a copy has yet to store, of a scope of the given size on disk.
func (p *passiveCopy) missingBytes(total int64) int64 {
	if !p.copy.Status().Partial {
		return 0
	}
	return max(0, total-p.set.storedBytes(p.reg.Number))
}

func passiveRegistration(l listing.Listing) registry.Registration {
	return registry.Registration{ID: l.ID, Tenant: l.Tenant, Name: l.Name, Founders: l.LiveFounders()}
}

func (s *Set) checkOffer(o *moveOffer) error {
	if err := s.catalog().checkTarget(s.name); err != nil {
		return err
	}
	if encrypted, _ := s.db.Encryption(); o.Encrypted && !encrypted {
		return plainSetError(s.name, o.Source)
	}
	if s.cfg.Level < o.Level {
		return api.Fail(api.Refused, "set %s runs an older version than set %s: upgrade it", s.name, o.Source)
	}
	if offset := time.Duration(s.env.Clock.WallMs()-o.WallMs) * time.Millisecond; offset.Abs() > s.cfg.ClockOffset+maxOfferDelay {
		return api.Fail(api.Overloaded, "the clocks of sets %s and %s differ", o.Source, s.name)
	}
	// All copies on their way here share the disk.
	var missing int64
	sizes := o.sizes()
	for _, entry := range s.passives.Range {
		p := entry.(*passiveCopy)
		missing += p.missingBytes(cmp.Or(sizes[p.reg.FabricName()], p.expectedBytes.Load()))
		delete(sizes, p.reg.FabricName())
	}
	for name, bytes := range sizes {
		if s.served(name) == nil {
			missing += bytes
		}
	}
	return s.checkRoom(missing)
}

func plainSetError(set, source string) error {
	return api.Fail(api.Refused, "set %s would store in plain text what set %s encrypts: give its machines encryption.key-file", set, source)
}

// checkRoom refuses a copy that would bring the disk near the reserve, at which all scopes of the set become read-only.
func (s *Set) checkRoom(bytes int64) error {
	c, err := s.capacity()
	if needed := bytes + s.cfg.DiskReserve*3/2; err == nil && c.FreeBytes < needed {
		return api.Fail(api.Refused, "set %s has %d MiB of disk free, and would need %d MiB: choose another set, or free some room", s.name, c.FreeBytes>>20, needed>>20)
	}
	return err
}

// keepParent gives this set a copy of the parent of a region, and reports whether that is current. Other scopes need none.
func (s *Set) keepParent(l listing.Listing) (current bool, err error) {
	name := registry.FabricName{Tenant: l.Tenant, Name: registry.RefOf(l.Tenant, l.Name).Fabric}
	if !l.IsRegion() || s.served(name) != nil {
		return true, nil
	}
	p, catalog := s.passive(name), s.catalog()
	if p == nil {
		parent, exists := catalog.Listings[name]
		hasNoSource := catalog.awaitsPromotion(name) || parent.AssignmentAt(catalog.Location).Set == Unassigned
		if !exists || hasNoSource || catalog.Listed(name).Set == s.name {
			return false, nil
		}
		if p, err = s.keepPassive(passiveRegistration(parent), catalog.Listed(name).Set); err != nil {
			return false, err
		}
	}
	p.renew()
	h := p.open.Load()
	return h != nil && p.caughtUp.Load() && h.HasStatus() && s.directory.HasParent(l), nil
}

// activate serves a copy that has applied its handover.
func (p *passiveCopy) activate(ctx context.Context) error {
	s := p.set
	var payload registry.HandoverPayload
	if err := json.Unmarshal(p.copy.Status().Payload, &payload); err != nil {
		return err
	}
	s.cfg.OnMoveStep(stepApplied)
	if p.wasDropped(s.catalog()) { // a later drop waits in awaitDeleted
		return p.remove()
	}
	reg := payload.Registration
	reg.Number = p.reg.Number
	for location, admission := range payload.Admissions {
		if err := s.registry.SetAdmission(reg.ID, location, admission); err != nil {
			return err
		}
	}
	if err := s.registry.Set(reg); err != nil {
		return err
	}
	if old := p.open.Swap(nil); old != nil {
		_ = old.Retire() // it was only read
	}
	h, lasts, err := s.opener.Serve(reg, cmp.Or(p.memory.Load(), new(Memory)), func(h Scope) {
		s.expectReaders(h)
		if readers := p.copy.Status().Readers; len(readers) > 0 && s.isParent(h) {
			p.copy.SetSynchronous(readers[len(readers)-1], true) // the source keeps a parent open, even if it serves no region
		}
	})
	if err != nil {
		return s.owner.RestartOnError(err)
	}
	s.passives.CompareAndDelete(reg.FabricName(), p)
	s.network.IntroducePeers() // replication does not wait for the directory
	s.cfg.OnMoveStep(stepServing)
	s.log.Info("a fabric has moved to this set", "fabric", reg.ID)
	s.location.Note(local.Info, "fabric", reg.Tenant, "set %s serves fabric %q now", s.name, reg.Name)
	for s.listAsServer(ctx, h) != nil && env.Sleep(lasts, s.env.Clock, directory.CopyPollInterval) == nil {
	}
	s.owner.Nudge()
	return nil
}
