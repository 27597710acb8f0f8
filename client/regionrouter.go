package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/region"
)

// A fabric can be geo-partitioned into regions, each stored at only some locations. A client connected to Virginia that reads a row of
// region "eu" has to ask, say, Frankfurt. It derives the region from the request, and finds its locations in a cached regionTable.
// If the table is stale or cannot tell, the location may answer 421 Misdirected Request; the client then reloads the table and resends.

// Placement says in which regions the rows of a collection or stream are stored.
type Placement = region.Placement

// InRegion returns a client with the same identity and session whose calls run in one region of the fabric, at a location that stores it.
// Calls about one row need no such client, because the region follows from the row.
func (c *Client) InRegion(name string) *Client {
	other := *c
	other.region = name
	return &other
}

const (
	codeOutsideRegion = "outside-region"
	maxReroutes       = 8 // resends to another region; a person's rows may have moved several times (Subjects.Move)
)

// routedCall sends a call to a location that stores the region of its rows.
type routedCall struct {
	*call
	client *Client
}

// isPinned reports whether the call must go to the client's own location: its path is outside the fabric's API, or it continues
// a cursor or transaction.
func (r routedCall) isPinned() bool {
	first, rest, _ := strings.Cut(strings.TrimPrefix(r.path, "/"), "/")
	if r.absolute || r.client.transaction != "" {
		return true
	}
	continuesCursor := first == "cursor" && rest != "" || strings.HasPrefix(r.path, "/restql/fetch/")
	return continuesCursor || first == "transaction" && rest != "" && rest != "begin"
}

func (r routedCall) send(ctx context.Context, consume func(*http.Response) error) (*http.Response, error) {
	c := r.client
	if r.isPinned() {
		return c.send(ctx, r.call, consume)
	}
	table, err := c.regions.table(ctx, c)
	if err != nil {
		return nil, err
	}
	name := r.regionIn(table)
	r.set = r.setIn(table)
	var previousRefusal error
	for reroutes := 0; ; reroutes++ {
		sentPath := r.path // followMove may change r.path during the attempt
		response, err := r.clientForRegion(table, name).send(ctx, r.call, consume)
		if err == nil {
			if r.method == http.MethodPost && mayChangeRouting(r.path) {
				c.regions.expire(c.cfg.Fabric)
			}
			return response, nil
		}
		var refusal *Error
		// A 421 that a user-defined function throws says nothing about routing.
		misdirected := errors.As(err, &refusal) && refusal.Status == http.StatusMisdirectedRequest && refusal.Function == nil
		// r.held is a location that may already have committed the write. Only that location can deduplicate a retry.
		if !misdirected || r.held != "" {
			return nil, err
		}
		// A second refusal without a redirect means that the call spans regions. Report the earlier refusal.
		if reroutes > 0 && r.path == sentPath {
			return nil, previousRefusal
		}
		if previousRefusal = err; reroutes == maxReroutes {
			return nil, err
		}
		table, _ = c.regions.load(ctx, c) // if this fails, the refusal is returned below
		name = cmp.Or(r.regionIn(table), refusal.Region)
		if r.clientForRegion(table, name) == c && r.at == c.URL() { // the retry would go to the location that has just refused
			return nil, err
		}
	}
}

// followMove keeps the target of a redirect for the next attempt. Moving a person's rows to another region (Subjects.Move) changes
// their keys, and a request for an old key is redirected to the new one. The HTTP client follows that redirect, and may get a 421
// because the location does not store the new region. Only in that case does followMove change the path.
func (k *call) followMove(response *http.Response) {
	if response.StatusCode != http.StatusMisdirectedRequest || response.Request == nil || response.Request.Response == nil {
		return
	}
	if _, path, ok := strings.Cut(response.Request.URL.EscapedPath(), "/_api/"); ok {
		k.path = "/" + path
	}
}

// mayChangeRouting reports whether a POST to the path may add a region or a collection with a Placement.
func mayChangeRouting(path string) bool {
	first, rest, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	return rest == "" && (first == "collection" || first == "regions") || (first == "kv" || first == "streams") && !strings.Contains(rest, "/")
}

// regionIn returns the region chosen with InRegion, or else the one that holds all rows of the call. It returns "" if that is unknown,
// if the rows span regions, or if the client's own location serves every region.
func (r routedCall) regionIn(table *regionTable) string {
	if r.client.region != "" || !table.hasRemoteRegions() {
		return r.client.region
	}
	if regions, _ := table.regionsOf(r.call); len(slices.Compact(regions)) == 1 {
		return regions[0]
	}
	return ""
}

// clientForRegion returns a client for the locations of a region. It returns the call's own client if the table has no route to that region.
func (r routedCall) clientForRegion(table *regionTable, name string) *Client {
	if table == nil || table.members[name] == nil {
		return r.client
	}
	regionClient := *r.client
	regionClient.locations, regionClient.bound = table.members[name], "" // not bound to one location, so it can fail over
	acknowledges := slices.ContainsFunc(r.operations(), func(o Operation) bool { return o.Op == "ack" })
	if acknowledges || strings.HasPrefix(r.path, "/streams/") && (strings.Contains(r.path, "/subscriptions") || strings.HasSuffix(r.path, "/backlog")) {
		// A stream subscription and its message leases may exist at one location only, so always choose the same one.
		regionClient.bound = slices.Min(regionClient.locations.list)
	}
	return &regionClient
}

// writeMany splits a bulk write by region. If the table gives no way to split it, the whole write goes to the client's own location,
// and the items that it refuses as outside its regions are resent with a fresh table.
func (r routedCall) writeMany(ctx context.Context) ([]Item, error) {
	c := r.client
	if r.isPinned() || c.region != "" || r.query.Has("transaction") {
		return c.writeMany(ctx, r.call)
	}
	table, err := c.regions.table(ctx, c)
	if err != nil {
		return nil, err
	}
	original := routedCall{new(*r.call), c} // a copy, because sending changes the call
	if table.hasRemoteRegions() {
		if regions, bodies := table.regionsOf(r.call); len(bodies) > 0 {
			return original.writeParts(ctx, table, regions, bodies, nil)
		}
	}
	items, err := c.writeMany(ctx, r.call)
	if err != nil || !slices.ContainsFunc(items, isOutsideRegion) {
		return items, err
	}
	table, _ = c.regions.load(ctx, c) // if this fails, the items keep their errors
	if regions, bodies := table.regionsOf(r.call); len(bodies) == len(items) {
		return original.writeParts(ctx, table, regions, bodies, items)
	}
	return items, nil
}

func isOutsideRegion(item Item) bool { return item.Err != nil && item.Err.Code == codeOutsideRegion }

// writeParts sends one call for each region. Given the results of an earlier attempt, it sends only the items refused with codeOutsideRegion.
func (r routedCall) writeParts(ctx context.Context, table *regionTable, regions []string, bodies []json.RawMessage, earlier []Item) ([]Item, error) {
	items, parts := make([]Item, len(bodies)), map[string][]int{}
	copy(items, earlier)
	for i, name := range regions {
		if table.members[name] == nil {
			name = "" // the client's own location takes these together
		}
		if earlier == nil || isOutsideRegion(earlier[i]) {
			parts[name] = append(parts[name], i)
		}
	}
	for name, indexes := range parts {
		part, body := *r.call, make([]json.RawMessage, len(indexes))
		for j, i := range indexes {
			body[j] = bodies[i]
		}
		part.body = body
		results, err := r.clientForRegion(table, name).writeMany(ctx, &part)
		if slices.ContainsFunc(results, isOutsideRegion) {
			r.client.regions.expire(r.client.cfg.Fabric)
		}
		if len(indexes) == len(items) {
			return results, err
		}
		if err == nil && len(results) != len(indexes) {
			err = fmt.Errorf("the reply has %d items instead of %d", len(results), len(indexes))
		}
		for j, i := range indexes {
			if err != nil {
				items[i] = Item{Err: partError(err)}
			} else {
				items[i] = results[j]
			}
		}
	}
	return items, nil
}

// partError is the error of each item of a failed part. Without a reply their outcome is unknown.
func partError(err error) *Error {
	var refusal *Error
	if errors.As(err, &refusal) {
		return refusal
	}
	return &Error{Status: http.StatusGatewayTimeout, Message: err.Error(), Index: -1}
}
