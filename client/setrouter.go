package client

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
)

// A location can be several replica sets, of which one serves each shard or region. Every set passes calls on to the right one, so its
// address only saves a hop. Sessions, idempotency keys and failover go by the location's address.

// setRoute is the address of one replica set.
type setRoute struct {
	location, url string
	up            atomic.Bool // it has answered a probe, and no call has failed since
}

// routeTo returns the route to a set of the location that has given the table, or nil if it saves nothing. It probes the set in the
// background, because the client's network may not reach it.
func (t *regionTable) routeTo(c *Client, before *regionTable, location, url string) *setRoute {
	if url = strings.TrimRight(url, "/"); url == location || !isUsableFrom(location, url) {
		return nil
	}
	if route := t.findRoute(location, url); route != nil {
		return route
	}
	route := before.findRoute(location, url)
	if route == nil {
		route = &setRoute{location: location, url: url}
	}
	go func() { route.up.Store(c.isHealthy(url)) }()
	return route
}

func (t *regionTable) findRoute(location, url string) *setRoute {
	if t != nil {
		for _, route := range t.sets {
			if route.location == location && route.url == url {
				return route
			}
		}
	}
	return nil
}

// setIn returns the set that serves all rows of the call, or nil.
func (r routedCall) setIn(table *regionTable) *setRoute {
	if table == nil || len(table.sets) == 0 {
		return nil
	}
	if r.client.region != "" {
		return table.sets[r.client.region]
	}
	if regions, _ := table.regionsOf(r.call); len(slices.Compact(regions)) == 1 {
		return table.sets[regions[0]]
	}
	return nil
}

// chooseAddress precedes each try, after its location is chosen.
func (k *call) chooseAddress() {
	if k.set != nil && (k.set.location != k.at || !k.set.up.Load()) {
		k.set = nil
	}
}

// address returns where the current try is sent.
func (k *call) address() string {
	if k.set != nil {
		return k.set.url
	}
	return k.at
}

// leaveSet reports whether a try has failed for the address of its set. The next one then goes to the location's own.
func (k *call) leaveSet(err error) bool {
	refusal, answered := errors.AsType[*Error](documented(err))
	_, busy := errors.AsType[*busyError](err)
	if k.set == nil || answered && !isProxyFailure(refusal) && !(busy && refusal.Code == "shutting-down") {
		return false
	}
	k.set.up.Store(false)
	k.set = nil
	return true
}
