// Package ratelimit limits what one end user or one public function uses at a location, so that it cannot use up its tenant's allowance.
//
// Rates are token buckets, each kept as the time at which it is full again. An account with full buckets and nothing open equals a new
// one, so it can be forgotten. If too many are in use, those that have used least are forgotten too. Memory is therefore bounded, and
// a flood of new end users (subjects) does not reset a heavy user. The package starts no goroutine.
package ratelimit

import (
	"cmp"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api/metering"
)

const (
	requestBurst = time.Second      // the request bucket holds the allowance for this duration
	timeBurst    = 10 * time.Second // the same for the query-time bucket, which is charged in larger amounts

	shards          = 64
	maxIdlePerShard = 1024 // accounts with nothing open that survive a sweep
	minSweepCount   = 16
)

// Key names an end user or a public function.
type Key struct {
	Tenant, Fabric, Name string
	Function             bool
	Shared               bool // several replica sets may serve its requests; see Link
}

// Limiter keeps the accounts of one machine. It is safe for concurrent use.
type Limiter struct {
	now      func() time.Duration
	seed     maphash.Seed
	shards   [shards]shard
	settings atomic.Pointer[settings]
	refused  [len(Names)]atomic.Uint64
	sharing  sharing
}

type shard struct {
	mu       sync.Mutex
	accounts map[uint64]*Account // by a keyed hash, so that a long subject takes no more memory
	sweepAt  int                 // the number of accounts at which the next sweep runs
}

// Account is the usage of one key. Its shard's lock guards it.
type Account struct {
	limiter        *Limiter
	shard          *shard
	sharedID       uint64 // zero unless its key is Shared
	limits         Limits
	requestsFullAt time.Duration // when the request bucket is full again
	timeFullAt     time.Duration // when the query-time bucket is full again
	permits        int           // permits that are not released yet
	streams        int           // those of them that count as streams
}

// Use is a set of flags that says which limits a call of Admit counts against.
type Use uint8

// The uses. They can be combined.
const (
	Request Use = 1 << iota // it counts against the rate, and needs query time to be left
	Stream                  // it counts against the limit on concurrent uses, such as open transactions and jobs
	Forced                  // it has happened already, so it cannot be refused
)

// Permit is an admitted use. The zero value limits nothing.
type Permit struct {
	Account *Account
	use     Use
}

// New makes a limiter with a monotonic clock.
func New(now func() time.Duration) *Limiter {
	return &Limiter{now: now, seed: maphash.MakeSeed(), sharing: sharing{links: map[*Link]bool{}, streams: map[uint64]int{}}}
}

// Admit counts a use until its permit is released. It fails with *metering.LimitError, and then counts nothing.
func (l *Limiter) Admit(key Key, limits Limits, use Use) (Permit, error) {
	if limits == (Limits{}) {
		return Permit{}, nil
	}
	sharedID := key.sharedID()
	hash := cmp.Or(sharedID, maphash.Comparable(l.seed, key))
	s := &l.shards[hash%shards]
	s.mu.Lock()
	defer s.mu.Unlock()
	now := l.now()
	a := l.account(hash, now)
	a.sharedID = sharedID
	a.setLimits(limits)
	if use&Stream != 0 && use&Forced == 0 && limits.Streams > 0 && a.openStreams() >= limits.Streams {
		return Permit{}, a.refuse(streamsLimit, 0)
	}
	if use&Request != 0 {
		if err := a.takeRequest(now); err != nil {
			return Permit{}, err
		}
	}
	if a.permits++; use&Stream != 0 {
		a.streams++
		a.share(usage{Streams: 1})
	}
	return Permit{a, use}, nil
}

// account finds or adds an account. The caller holds the lock of its shard.
func (l *Limiter) account(hash uint64, now time.Duration) *Account {
	s := &l.shards[hash%shards]
	a := s.accounts[hash]
	if a == nil {
		if len(s.accounts) >= s.sweepAt {
			s.sweep(now)
		}
		a = &Account{limiter: l, shard: s}
		s.accounts[hash] = a
	}
	return a
}

// SetLimits applies the current limits to the uses that are open.
func (a *Account) SetLimits(limits Limits) {
	a.shard.mu.Lock()
	defer a.shard.mu.Unlock()
	a.setLimits(limits)
}

func (a *Account) setLimits(limits Limits) {
	if a.limits != limits { // a raised limit must end a wait that the old one has caused
		a.limits, a.requestsFullAt, a.timeFullAt = limits, 0, 0
	}
}

func (a *Account) takeRequest(now time.Duration) error {
	if wait := a.timeFullAt - now - timeBurst; wait > 0 {
		return a.refuse(timeLimit, wait)
	}
	if rate := a.limits.RequestsPerSecond; rate > 0 {
		full := max(a.requestsFullAt, now) + time.Second/time.Duration(rate)
		if wait := full - now - requestBurst; wait > 0 {
			return a.refuse(requestsLimit, wait)
		}
		a.requestsFullAt = full
		a.share(usage{Requests: time.Second / time.Duration(rate)})
	}
	return nil
}

func (a *Account) refuse(limit int, wait time.Duration) error {
	a.limiter.refused[limit].Add(1)
	allowed := int64(a.limits.values()[limit])
	return &metering.LimitError{Limit: Names[limit], Used: allowed, Max: allowed, Unit: units[limit], RetryAfter: wait}
}

// Refused returns the number of refusals by each limit, in the order of Names.
func (l *Limiter) Refused() (counts [len(Names)]uint64) {
	for i := range counts {
		counts[i] = l.refused[i].Load()
	}
	return counts
}

// Release ends the use. It may be called twice.
func (p *Permit) Release() {
	a := p.Account
	if a == nil {
		return
	}
	a.shard.mu.Lock()
	defer a.shard.mu.Unlock()
	if a.permits--; p.use&Stream != 0 {
		a.streams--
		a.share(usage{Streams: -1})
	}
	*p = Permit{}
}

// Charge implements metering.Budget.
func (a *Account) Charge(work time.Duration) (wait time.Duration) {
	a.shard.mu.Lock()
	defer a.shard.mu.Unlock()
	millis := a.limits.QueryMillisPerSecond
	if millis == 0 {
		return 0
	}
	now := a.limiter.now()
	cost := work * 1000 / time.Duration(millis)
	a.timeFullAt = max(a.timeFullAt, now) + cost
	a.share(usage{Time: cost})
	return max(a.timeFullAt-now-timeBurst, 0)
}

// CheckDebt fails with *metering.LimitError if the account has overdrawn its query time by a whole bucket. A throttled query
// never gets that far, but a live query can.
func (a *Account) CheckDebt() error {
	a.shard.mu.Lock()
	defer a.shard.mu.Unlock()
	if wait := a.timeFullAt - a.limiter.now() - timeBurst; wait > timeBurst {
		return a.refuse(timeLimit, wait)
	}
	return nil
}

// CheckStreams fails with *metering.LimitError if Forced uses have taken the account beyond its limit of streams.
func (a *Account) CheckStreams() error {
	a.shard.mu.Lock()
	defer a.shard.mu.Unlock()
	if a.limits.Streams > 0 && a.openStreams() > a.limits.Streams {
		return a.refuse(streamsLimit, 0)
	}
	return nil
}

func (a *Account) fullAt() time.Duration { return max(a.requestsFullAt, a.timeFullAt) }

// sweep forgets accounts. It runs when their number has doubled, so its cost per account is bounded.
func (s *shard) sweep(now time.Duration) {
	type debtor struct {
		hash uint64
		full time.Duration
	}
	var debtors []debtor
	kept := map[uint64]*Account{} // copied, because a Go map never shrinks
	for hash, a := range s.accounts {
		if a.permits > 0 {
			kept[hash] = a
		} else if a.fullAt() > now {
			debtors = append(debtors, debtor{hash, a.fullAt()})
		}
	}
	slices.SortFunc(debtors, func(a, b debtor) int { return cmp.Compare(b.full, a.full) })
	for _, d := range debtors[:min(len(debtors), maxIdlePerShard)] {
		kept[d.hash] = s.accounts[d.hash]
	}
	s.accounts, s.sweepAt = kept, max(2*len(kept), minSweepCount)
}
