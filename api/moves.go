package api

import (
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/api/lease"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/stream"
)

// fabricLeases tracks what clients lose if a fabric moves between the machines of a location: cursors, transactions, unacknowledged messages.
type fabricLeases struct {
	service *Service
	mu      sync.Mutex
	pulls   map[machineroute.Fabric][]stream.Holder // consumers that have fetched messages; addPull prunes those whose lease has ended
}

func leasesIn(f machineroute.Fabric) func(lease.Owner) bool {
	return func(o lease.Owner) bool { return o.Tenant == f.Tenant && o.Fabric == f.Name }
}

func pullEnded(h stream.Holder) bool { return h.Consumer() == nil }

// addPull records which consumers hold the messages. l is nil in a location of one machine, where fabrics cannot move.
func (l *fabricLeases) addPull(f machineroute.Fabric, messages []stream.LeasedMessage) {
	if l == nil || len(messages) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	pulls := l.pulls[f]
	if len(pulls)+len(messages) > cap(pulls) {
		pulls = slices.DeleteFunc(pulls, pullEnded)
		pulls = slices.Grow(pulls, len(pulls)+len(messages)) // so that the scans take constant time per pull
	}
	for i := range messages {
		if h := messages[i].Receipt.Holder; i == 0 || h != pulls[len(pulls)-1] {
			pulls = append(pulls, h)
		}
	}
	l.pulls[f] = pulls
}

// Any implements machineroute.Leases. It reports whether a client holds a cursor, a transaction or pulled messages in the fabric.
func (l *fabricLeases) Any(f machineroute.Fabric) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.service.cursors.Any(leasesIn(f)) || l.service.transactions.Any(leasesIn(f)) ||
		slices.ContainsFunc(l.pulls[f], func(h stream.Holder) bool { return !pullEnded(h) })
}

// Drop implements machineroute.Leases. It discards the fabric's leases and its cached query state.
func (l *fabricLeases) Drop(f machineroute.Fabric) {
	l.service.cursors.Evict(leasesIn(f))
	l.service.transactions.Evict(leasesIn(f))
	l.service.states.drop(f.Tenant, f.Name)
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.pulls, f)
}
