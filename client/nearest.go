package client

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Position is a place on the map, in degrees.
type Position struct{ Latitude, Longitude float64 }

// NearLocation is a reachable location that stores a fabric.
type NearLocation struct {
	Name      string  `json:"name"`
	URL       string  `json:"url"`
	Local     bool    `json:"local"`   // it is the location that answered this call
	Copying   bool    `json:"copying"` // it has no complete copy yet, and forwards requests
	City      string  `json:"city"`
	Country   string  `json:"country"`
	Latitude  float64 `json:"latitude"`
	Longitude float64 `json:"longitude"`
	// Milliseconds is the round trip: estimated from the position that was
	// given, otherwise measured by the location that was asked.
	Milliseconds float64 `json:"milliseconds"`
}

// Nearest lists the locations that hold the client's fabric, by distance from a position, or
// from the answering location if to is nil. It omits addresses that this client cannot use,
// because a location without the setting http.url knows only its listen address.
func (c *Client) Nearest(ctx context.Context, to *Position) ([]NearLocation, error) {
	q := url.Values{}
	if to != nil {
		q.Set("latitude", strconv.FormatFloat(to.Latitude, 'f', -1, 64))
		q.Set("longitude", strconv.FormatFloat(to.Longitude, 'f', -1, 64))
	}
	k := &call{method: http.MethodGet, path: "/nearest", query: q, repeat: repeatSafe}
	var out struct {
		Result []NearLocation `json:"result"`
	}
	if err := c.do(ctx, k, &out); err != nil {
		return nil, err
	}
	for i := range out.Result {
		if l := &out.Result[i]; l.Local { // use the address at which the call has just succeeded
			l.URL = k.at
		}
	}
	return slices.DeleteFunc(out.Result, func(l NearLocation) bool { return !isUsableFrom(k.at, l.URL) }), nil
}

// isUsableFrom reports whether a client that has reached one address can use another. A loopback
// or unencrypted address is usable only if the first is too.
func isUsableFrom(reached, other string) bool {
	from, err := url.Parse(reached)
	to, otherErr := url.Parse(other)
	if err != nil || otherErr != nil || to.Host == "" || from.Scheme == "https" && to.Scheme != "https" {
		return false
	}
	return isLoopback(from.Hostname()) || !isLoopback(to.Hostname())
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && (ip.IsLoopback() || ip.IsUnspecified())
}

// maxMeasured bounds the locations that Connect measures.
const maxMeasured = 16

// Connect returns a client for the location nearest to a position that holds the fabric,
// with failover to the next ones. Config.URL needs only one location, which supplies the
// others. Without a position, Connect measures the locations' response times.
func Connect(ctx context.Context, cfg Config, from *Position) (*Client, error) {
	c, err := New(cfg)
	if err != nil {
		return nil, err
	}
	list, err := c.Nearest(ctx, from)
	if err != nil {
		return nil, err
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("no location that holds the fabric %s answers; ask again, or name one in the URL", c.cfg.Fabric)
	}
	if from == nil {
		complete := slices.IndexFunc(list, func(l NearLocation) bool { return l.Copying }) // locations that are copying stay last
		if complete < 0 {
			complete = len(list)
		}
		c.sortByLatency(list[:min(complete, maxMeasured)])
	}
	urls := make([]string, len(list))
	for i, l := range list {
		urls[i] = l.URL
	}
	cfg.URL = strings.Join(urls, ",")
	return New(cfg)
}

// sortByLatency sorts the locations by response time, with those that do not answer last.
func (c *Client) sortByLatency(list []NearLocation) {
	var group sync.WaitGroup
	for i := range list {
		group.Go(func() {
			clock := c.machine.Clock
			list[i].Milliseconds = float64(checkTimeout / time.Millisecond)
			if began := clock.Monotonic(); c.isHealthy(list[i].URL) {
				list[i].Milliseconds = float64(clock.Monotonic()-began) / float64(time.Millisecond)
			}
		})
	}
	group.Wait()
	slices.SortStableFunc(list, func(a, b NearLocation) int { return cmp.Compare(a.Milliseconds, b.Milliseconds) })
}
