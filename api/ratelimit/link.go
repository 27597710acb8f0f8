package ratelimit

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"
	"sync"
	"time"
)

// maxReported bounds the accounts whose rates one Report has. A heavy user is likely to be among the first after each report.
const maxReported = 4096

// Link exchanges the usage of Shared keys with another machine. The links of a location form a tree, and a machine passes on what it
// hears, so each debits its buckets with the usage of all. Between two exchanges each machine can admit what is left of a limit.
type Link struct {
	limiter *Limiter
	// sharing.mu guards the fields below.
	pending Report
	streams map[uint64]int // open beyond the link
}

// Report has the changes of accounts since the last one.
type Report map[uint64]usage

type usage struct {
	Limits         Limits        `json:",omitzero"`
	Requests, Time time.Duration `json:",omitzero"` // how long the buckets need to refill under those limits
	Streams        int           `json:",omitzero"` // opened minus closed
}

type sharing struct {
	mu      sync.Mutex // taken after the lock of a shard
	links   map[*Link]bool
	streams map[uint64]int // open in the location
}

// sharedID is the same on all machines. It is zero unless the key is Shared.
func (k Key) sharedID() uint64 {
	if !k.Shared {
		return 0
	}
	sum := sha256.Sum256([]byte(strconv.FormatBool(k.Function) + "/" + k.Tenant + "/" + k.Fabric + "/" + k.Name))
	return binary.BigEndian.Uint64(sum[:])
}

// Link begins an exchange. The caller must close the result.
func (l *Limiter) Link() *Link {
	s, link := &l.sharing, &Link{limiter: l, pending: Report{}, streams: map[uint64]int{}}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.links[link] = true
	for id, open := range s.streams {
		link.pending[id] = usage{Streams: open}
	}
	return link
}

// Close releases the streams beyond the link.
func (k *Link) Close() {
	s := &k.limiter.sharing
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.links, k)
	for id, open := range k.streams {
		s.publish(id, usage{Streams: -open}, k)
	}
}

// Report returns what the other end must Apply. If that fails, both ends must close.
func (k *Link) Report() (r Report) {
	k.limiter.sharing.mu.Lock()
	defer k.limiter.sharing.mu.Unlock()
	r, k.pending = k.pending, Report{}
	return r
}

// Apply counts a report of the other end.
func (k *Link) Apply(r Report) {
	s := &k.limiter.sharing
	for id, u := range r {
		if u.Requests+u.Time > 0 {
			k.limiter.debit(id, u)
		}
		s.mu.Lock()
		if s.links[k] { // a report can be handled after its connection has ended
			s.publish(id, u, k)
		}
		s.mu.Unlock()
	}
}

func (l *Limiter) debit(id uint64, u usage) {
	s := &l.shards[id%shards]
	s.mu.Lock()
	defer s.mu.Unlock()
	now := l.now()
	a := l.account(id, now)
	if a.permits == 0 && a.fullAt() <= now {
		a.limits = u.Limits
	}
	if a.limits == u.Limits { // a change of the limits clears all debts
		a.requestsFullAt, a.timeFullAt = max(a.requestsFullAt, now)+u.Requests, max(a.timeFullAt, now)+u.Time
	}
}

// publish queues a change for all links but the one that it came from, which may be nil. The caller holds s.mu.
func (s *sharing) publish(id uint64, u usage, from *Link) {
	addCount(s.streams, id, u.Streams)
	if from != nil {
		addCount(from.streams, id, u.Streams)
	}
	for link := range s.links {
		sum, known := link.pending[id]
		if link == from || !known && u.Streams == 0 && len(link.pending) >= maxReported {
			continue
		}
		if u.Requests+u.Time > 0 && sum.Limits != u.Limits {
			sum = usage{Limits: u.Limits, Streams: sum.Streams}
		}
		sum.Requests, sum.Time, sum.Streams = sum.Requests+u.Requests, sum.Time+u.Time, sum.Streams+u.Streams
		if link.pending[id] = sum; sum == (usage{}) {
			delete(link.pending, id)
		}
	}
}

func addCount(counts map[uint64]int, id uint64, n int) {
	if counts[id] += n; counts[id] == 0 {
		delete(counts, id)
	}
}

// share and openStreams need the lock of the account's shard.
func (a *Account) share(u usage) {
	if s := &a.limiter.sharing; a.sharedID != 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		u.Limits = a.limits
		s.publish(a.sharedID, u, nil)
	}
}

func (a *Account) openStreams() int {
	if a.sharedID == 0 {
		return a.streams
	}
	s := &a.limiter.sharing
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.streams[a.sharedID]
}
