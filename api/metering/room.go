package metering

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// Uploads at all replica sets of a location must fit into one storage limit, also while the sets are cut off from each other. So the first
// set divides the room that is left into equal shares. A further set takes from its share without asking, and asks the first for more.
// When the first set's own share is too small, it recalls the others and divides again. A set that does not answer keeps its share.
// Shares are only in memory, so where one is unknown during a cut, both sides assume an equal share rather than refuse all uploads.

// recallPause follows a round with a silent set, because each round waits for that set while the tenant's other uploads wait too.
const recallPause = time.Second

// Sets is how the first replica set reaches the further ones.
type Sets interface {
	Count() int // of all sets
	// EachOther calls a function for all further sets concurrently, and waits for the calls.
	EachOther(func(set string))
	// SetShare calls Meter.SetShare at a set.
	SetShare(set, tenant string, share Share) (ShareUse, error)
	// Stored measures a tenant in all sets.
	Stored(tenant string) int64
}

// Share is what a further set may upload without asking. One of no bytes is a recall, which precedes each other share of its round.
type Share struct{ Round, Bytes int64 }

// Demand is the next bytes of an upload. Ahead are further ones that must fit too, but are not taken yet, so that an upload which is too
// large does not take the room of others before it fails.
type Demand struct{ Bytes, Ahead int64 }

// ShareUse is the answer to a recall.
type ShareUse struct {
	Bytes int64 // taken since the last recall
	IsNew bool  // the set remembers no earlier share, so it may have stored bytes that it has never reported
}

// SilentSetError means that bytes may fit into the limit, but only with the share of a set that does not answer.
type SilentSetError struct{ Set string }

// Error names the set.
func (e *SilentSetError) Error() string { return fmt.Sprintf("set %s does not answer", e.Set) }

// room is a tenant's state in the division.
type room struct {
	mu    sync.Mutex // the first set holds it during a round
	round int64

	// At the first set:
	held       map[string]int64 // by further set, the most that it may still take
	sets       int              // Sets.Count at the last round
	silent     []string         // at the last recall
	recalledAt time.Duration    // when that ended

	// At a further set:
	share           int64
	taken, reported int64 // from all shares so far; and the part that a recall has reported
}

func (r *room) reserved() (bytes int64) {
	for _, share := range r.held {
		bytes += share
	}
	return bytes
}

// reservedBySilent is the part of reserved that a recall does not free.
func (r *room) reservedBySilent() (bytes int64) {
	for _, set := range r.silent {
		bytes += r.held[set]
	}
	return bytes
}

// equalShare divides the room that is neither used nor reserved.
func (t *Tenant) equalShare(sets int) int64 {
	return max(0, t.storageLimit()-t.storedBytes.Load()-t.room.reserved()) / int64(max(1, sets))
}

// assumedShare is equalShare in place of a share that is unknown.
func (t *Tenant) assumedShare(sets int) int64 {
	share := t.equalShare(sets)
	if tell := t.meter.OnAssumedShare; tell != nil && share > 0 {
		tell(t.Name)
	}
	return share
}

// TakeRoom is Work.TakeRoom at the owner of the first set, for an upload at any machine. It fails with *LimitError or *SilentSetError.
func (m *Meter) TakeRoom(tenant string, d Demand, sets Sets) error {
	t := m.enter(tenant)
	defer t.inProgress.Add(-1)
	r := &t.room
	r.mu.Lock()
	defer r.mu.Unlock()
	if sets.Count() <= 1 || t.storageLimit() <= 0 {
		t.measureIfUnknown(sets.Stored)
		return t.takeRoom(d.Bytes, d.Ahead)
	}
	if r.sets == sets.Count() && t.takeRoom(d.Bytes, d.Ahead+r.reserved()) == nil {
		return nil
	}
	if err := t.checkRoom(d.Bytes + d.Ahead); err != nil {
		return err
	}
	if len(r.silent) > 0 && m.Now() < r.recalledAt+recallPause && t.checkRoom(d.Bytes+d.Ahead+r.reservedBySilent()) != nil {
		return &SilentSetError{slices.Min(r.silent)}
	}
	t.recallShares(sets)
	defer t.grantShares(sets)
	if len(r.silent) == 0 {
		return t.takeRoom(d.Bytes, d.Ahead)
	}
	if t.takeRoom(d.Bytes, d.Ahead+r.reserved()) != nil {
		return &SilentSetError{slices.Min(r.silent)}
	}
	return nil
}

// DivideRoom renews the shares of a tenant after a measurement, so that the further sets have them before a cut.
func (m *Meter) DivideRoom(tenant string, sets Sets) {
	t := m.enter(tenant)
	defer t.inProgress.Add(-1)
	if sets.Count() > 1 && t.storageLimit() > 0 {
		t.room.mu.Lock()
		defer t.room.mu.Unlock()
		t.recallShares(sets)
		t.grantShares(sets)
	}
}

// recallShares begins a round. Afterwards the stored bytes include all that the answering sets have taken.
func (t *Tenant) recallShares(sets Sets) {
	r, count := &t.room, sets.Count()
	before, wasSilent, isStale := r.held, r.silent, false
	r.round, r.held, r.sets, r.silent = max(r.round+1, int64(t.meter.unix())), map[string]int64{}, count, nil
	var mu sync.Mutex
	var unknown []string
	sets.EachOther(func(set string) {
		use, err := sets.SetShare(set, t.Name, Share{Round: r.round})
		mu.Lock()
		defer mu.Unlock()
		share, known := before[set]
		if err == nil {
			r.held[set], isStale = 0, isStale || use.IsNew || !known || slices.Contains(wasSilent, set)
			return
		}
		if r.silent = append(r.silent, set); known {
			r.held[set] = share
		} else {
			unknown = append(unknown, set)
		}
	})
	if isStale {
		t.measure(sets.Stored)
	}
	if len(unknown) > 0 {
		assumed := t.assumedShare(count - len(r.silent) + len(unknown))
		for _, set := range unknown {
			r.held[set] = assumed
		}
	}
	r.recalledAt = t.meter.Now()
}

// grantShares ends a round. A share counts as held also if its answer is lost.
func (t *Tenant) grantShares(sets Sets) {
	r := &t.room
	answered := maps.Clone(r.held)
	maps.DeleteFunc(answered, func(set string, _ int64) bool { return slices.Contains(r.silent, set) })
	share := Share{r.round, t.equalShare(len(answered) + 1)}
	if share.Bytes <= 0 {
		return
	}
	for set := range answered {
		r.held[set] = share.Bytes
	}
	sets.EachOther(func(set string) {
		if _, ok := answered[set]; ok {
			_, _ = sets.SetShare(set, t.Name, share)
		}
	})
}

var errOutdatedShare = errors.New("the share was recalled before it arrived")

// SetShare runs at the owner of a further set. report must return when the first set has counted a Report that began after the call.
func (m *Meter) SetShare(tenant string, share Share, report func() error) (use ShareUse, err error) {
	t := m.enter(tenant)
	defer t.inProgress.Add(-1)
	r := &t.room
	r.mu.Lock()
	if share.Bytes > 0 && share.Round != r.round {
		r.mu.Unlock()
		return use, errOutdatedShare
	}
	use, taken := ShareUse{r.taken - r.reported, r.round == 0}, r.taken
	r.round, r.share = share.Round, share.Bytes
	r.mu.Unlock()
	if use.Bytes == 0 {
		return use, nil
	}
	if err := report(); err != nil {
		return ShareUse{}, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reported = max(r.reported, taken)
	return use, nil
}

// AssumeShare runs at the owner of a further set while the first is silent. It does nothing if the set has had a share before.
func (m *Meter) AssumeShare(tenant string, sets int) {
	t := m.enter(tenant)
	defer t.inProgress.Add(-1)
	r := &t.room
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.round == 0 && r.taken == 0 && r.share == 0 {
		r.share = t.assumedShare(sets)
	}
}

// TakeShare is Work.TakeRoom at the owner of a further set. After false, the caller asks the first set.
func (m *Meter) TakeShare(tenant string, d Demand) bool {
	t := m.enter(tenant)
	defer t.inProgress.Add(-1)
	r := &t.room
	r.mu.Lock()
	defer r.mu.Unlock()
	if d.Bytes+d.Ahead > r.share || t.takeRoom(d.Bytes, d.Ahead) != nil {
		return false
	}
	r.share, r.taken = r.share-d.Bytes, r.taken+d.Bytes
	return true
}
