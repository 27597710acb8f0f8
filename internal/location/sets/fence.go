package sets

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/lifecycle"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// The store of a set cannot know that the set was replaced while it was down. So the set asks before it opens its scopes. It asks over
// the mesh, on which a set answers during its own start. It also asks after a pause of its process, before it acknowledges another write.
// A set that is cut off cannot ask, and salvages its writes once it hears of the replacement.

// witnessTimeout is how long a set waits for those that know whether it was replaced or evicted.
const witnessTimeout = 2 * time.Second

// Identity tells a set from others of its name.
type Identity struct{ Set, ID string }

var errNoWitness = errors.New("no other set or location has confirmed that this set was not replaced: start one, or if you are sure, set machine.start-alone for this start")

// ErrReplacementHeard closes all scopes, on every machine of the set. The next start salvages them, and ends with ErrReplaced.
var ErrReplacementHeard = fmt.Errorf("this set was replaced: %w", lifecycle.ErrReopen)

// setFence is what the owner of a set knows of its own replacement.
type setFence struct {
	awaitsWitness atomic.Bool  // the start waits for an answer
	awakeAt       atomic.Int64 // monotonic; the last round of watchPauses, or 0 while that does not run
	replaced      atomic.Bool
}

// StartDelay says why the start of a set waits, or returns "".
func (s *Set) StartDelay() string {
	if s == nil || !s.fence.awaitsWitness.Load() {
		return ""
	}
	return errNoWitness.Error()
}

// wasPaused reports whether the process may have stood still for so long that others have taken the set for lost.
func (s *Set) wasPaused(awakeAt int64) bool {
	return awakeAt != 0 && s.env.Clock.Monotonic()-time.Duration(awakeAt) > 2*s.cfg.Timeout
}

// SimulatePause makes the set believe that its process has stood still for a while.
func (s *Set) SimulatePause(d time.Duration) { s.fence.awakeAt.Add(-int64(d)) }

// pauseAttempts is how often a set asks after a pause, which has broken its connections.
const pauseAttempts = 3

func (s *Set) watchPauses(ctx context.Context) {
	awakeAt := &s.fence.awakeAt
	defer awakeAt.Store(0)
	for env.Sleep(ctx, s.env.Clock, s.cfg.Timeout/2) == nil {
		now, last := s.env.Clock.Monotonic(), awakeAt.Load() // in this order, so that a pause within the round is noticed by this one or the next
		if s.wasPaused(last) && (s.IsFurther() || s.HasOthers() && len(s.otherLocations()) > 0) {
			for attempt := 1; errors.Is(s.askIfReplaced(ctx), errNoWitness) && attempt < pauseAttempts; attempt++ {
				_ = env.Sleep(ctx, s.env.Clock, local.JoinRetry)
			}
			now = s.env.Clock.Monotonic()
		}
		awakeAt.CompareAndSwap(last, int64(now))
	}
}

// confirmWrite implements physical.Config.Confirm. It has a time limit, because its caller holds locks.
func (s *Set) confirmWrite() error {
	if s.wasPaused(s.fence.awakeAt.Load()) {
		ctx, cancel := context.WithTimeout(s.ctx, 2*setWaitTimeout)
		defer cancel()
		for s.wasPaused(s.fence.awakeAt.Load()) && env.Sleep(ctx, s.env.Clock, directory.CopyPollInterval) == nil {
		}
	}
	if s.fence.replaced.Load() {
		return ErrReplacementHeard
	}
	return nil
}

// otherLocations returns their addresses. It does not wait for a commit that confirmWrite holds.
func (s *Set) otherLocations() (addresses []string) {
	_, members := s.directory.System().Known()
	for _, m := range members.Counted() {
		if m.Name != s.location.Name {
			addresses = append(addresses, s.network.AddressOf(m))
		}
	}
	return addresses
}

// CheckNotReplaced runs once the system fabric is open. A cold start waits for an answer, but a takeover must not depend on other sets.
func (s *Set) CheckNotReplaced(ctx context.Context) error {
	if !s.IsFurther() && !s.mayBeReplacedFirst() {
		return nil
	}
	mayGoOn := s.cfg.Takeover || s.cfg.StartAlone || s.IsUndecided() // a restored set waits for all others later
	var warnAt time.Duration
	defer s.fence.awaitsWitness.Store(false)
	for attempt := 0; ; attempt++ {
		if err := s.askIfReplaced(ctx); !errors.Is(err, errNoWitness) {
			return err
		}
		if mayGoOn {
			return nil
		}
		s.fence.awaitsWitness.Store(true)
		if now := s.env.Clock.Monotonic(); now >= warnAt {
			warnAt = now + setWaitTimeout/2
			s.log.Warn("this set waits before it serves", "because", errNoWitness)
		}
		if err := env.Sleep(ctx, s.env.Clock, backoff.Policy{Min: directory.CopyPollInterval, Max: time.Second}.Delay(attempt)); err != nil {
			return err
		}
	}
}

// mayBeReplacedFirst reports whether the first set must ask. Only another location can have replaced it.
func (s *Set) mayBeReplacedFirst() bool {
	return s.HasOthers() && len(s.otherLocations()) > 0 && !s.cfg.Takeover && !s.cfg.Dev && !s.IsUndecided()
}

func (s *Set) askIfReplaced(ctx context.Context) error {
	if s.IsFurther() {
		ctx, cancel := context.WithTimeout(ctx, PlaceTimeout)
		defer cancel()
		if err := s.attach(ctx); err == nil || errors.Is(err, ErrReplacementHeard) || errors.Is(err, RemovedError{}) {
			return err
		}
	}
	id, _, err := s.registry.Identity()
	if err != nil {
		return err
	}
	addresses := s.otherLocations()
	for _, set := range s.otherNames() {
		addresses = append(addresses, s.network.AddressOfSet(s.location.Name, set))
	}
	ctx, cancel := context.WithTimeout(ctx, witnessTimeout)
	defer cancel()
	replaced, errs := regionfeed.Each(addresses, func(address string) (bool, error) {
		return isReplacedCall.Send(ctx, s.location, address, Identity{s.name, id.SetID})
	})
	err = errNoWitness
	for i := range addresses {
		if replaced[i] {
			return s.stopReplaced()
		}
		if errs[i] == nil {
			err = nil
		}
	}
	return err
}

// IsReplaced reports whether a set of a location was replaced.
func IsReplaced(ctx context.Context, system *fabric.Fabric, location string, asker Identity) (bool, error) {
	sets, setsErr := Read(system, location)
	_, replaced, err := system.Get(ctx, directory.LocationsCollection, replacedSetKey(location, asker.ID))
	return replaced && sets[asker.Set].ID != asker.ID, errors.Join(setsErr, err) // a restore brings the id of a first set back
}

// stopReplaced ends a set for good.
func (s *Set) stopReplaced() error {
	failure := ErrReplacementHeard
	if err := s.registry.UpdateIdentity(func(id *registry.Identity) { id.Replaced = true }); err != nil {
		failure = errors.Join(ErrReplaced, ErrReplacementHeard, err) // the next start would come here again
	}
	s.fence.replaced.Store(true)
	s.owner.Fail(failure)
	return failure
}
