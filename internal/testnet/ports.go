package testnet

import (
	"maps"
	"sync"

	"github.com/selvedge-db/selvedge/internal/invariant"
)

// The ports of bubbles lie below those of package testport and of the system, so the port of a request tells which network it is for.
const (
	lowestPort  = 1024
	highestPort = 9999
)

// portTable gives each port to one network at a time.
type portTable struct {
	mu     sync.Mutex
	last   int
	owners map[uint16]*Network
}

var ports = portTable{last: lowestPort - 1, owners: map[uint16]*Network{}}

// take returns the first of count consecutive ports. It goes round, so that a released port stays unused for long.
func (p *portTable) take(n *Network, count int) uint16 {
	p.mu.Lock()
	defer p.mu.Unlock()
	for free, tried := 0, 0; free < count; tried++ {
		invariant.Check(tried < 2*highestPort, "the tests that run at once have taken all ports")
		if p.last++; p.last > highestPort {
			p.last, free = lowestPort, 0
		}
		if free++; p.owners[uint16(p.last)] != nil {
			free = 0
		}
	}
	for i := range count {
		p.owners[uint16(p.last-i)] = n
	}
	return uint16(p.last - count + 1)
}

func (p *portTable) owner(port uint16) *Network {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.owners[port]
}

func (p *portTable) release(n *Network) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.owners, func(_ uint16, owner *Network) bool { return owner == n })
}
