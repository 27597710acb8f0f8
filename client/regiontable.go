package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// A fabric can confine rows to a region, such as "eu": only certain locations, the region's members, store them. A client that is
// connected elsewhere may have to send its request to a member. It finds one in a routing table that it loads from GET /regions.

const regionTableTTL = time.Minute

// regionTables has the routing table of each fabric. Copies of a client with the same locations share it.
type regionTables struct {
	locations *locations // the client's own locations, from which the tables are loaded
	byFabric  sync.Map   // *regionTable by fabric name
}

// regionTable is the immutable routing table of one fabric.
type regionTable struct {
	placements map[string]*Placement // by collection or stream: the rule that assigns its rows to regions
	members    map[string]*locations // the locations of each region that the client's own location does not serve
	sets       map[string]*setRoute  // by region of the client's own location
	expires    time.Duration
}

// table returns the routing table, and reloads it if it has expired. It returns nil if none was loaded yet and the client uses neither
// Config.Regional nor InRegion, so that programs without regions make no extra request.
func (ts *regionTables) table(ctx context.Context, c *Client) (*regionTable, error) {
	cached := ts.cached(c.cfg.Fabric)
	if cached == nil && !c.cfg.Regional && c.region == "" || cached != nil && c.machine.Clock.Monotonic() < cached.expires {
		return cached, nil
	}
	table, err := ts.load(ctx, c)
	if err != nil && cached != nil { // the members may be up while the client's own location is down
		return ts.store(c.cfg.Fabric, *cached, c.machine.Clock.Monotonic()+regionTableTTL), nil
	}
	return table, err
}

func (ts *regionTables) cached(fabric string) *regionTable {
	entry, _ := ts.byFabric.Load(fabric)
	table, _ := entry.(*regionTable)
	return table
}

func (ts *regionTables) store(fabric string, table regionTable, expires time.Duration) *regionTable {
	table.expires = expires
	ts.byFabric.Store(fabric, &table)
	return &table
}

func (ts *regionTables) expire(fabric string) {
	if cached := ts.cached(fabric); cached != nil {
		ts.store(fabric, *cached, 0)
	}
}

// require fails if a request confines rows to regions (placed is set) and the server is too old to support that. Such a server would ignore
// the Placement, and store the rows everywhere.
func (ts *regionTables) require(ctx context.Context, c *Client, placed bool) error {
	if !placed {
		return nil
	}
	_, err := ts.load(ctx, c)
	return err
}

func (ts *regionTables) load(ctx context.Context, c *Client) (*regionTable, error) {
	var answer struct {
		Placements map[string]*Placement
		Result     []struct {
			Name    string
			Outside region.Policy
			Member  bool
			URLs    []string
			SetURL  string
		}
	}
	// Ask the client's own locations, without its consistency levels, region, transaction or pinned location.
	own, k := c.With(Levels{}), &call{method: http.MethodGet, path: "/regions", repeat: repeatSafe}
	own.region, own.transaction, own.bound, own.locations = "", "", "", ts.locations
	_, err := own.send(ctx, k, func(response *http.Response) error {
		defer drain(response.Body)
		return json.NewDecoder(response.Body).Decode(&answer)
	})
	if err != nil {
		return nil, fmt.Errorf("listing the regions: %w", err)
	}
	table, before := regionTable{placements: answer.Placements, members: map[string]*locations{}, sets: map[string]*setRoute{}}, ts.cached(c.cfg.Fabric)
	for _, r := range answer.Result {
		if c.cfg.Regional {
			if route := table.routeTo(c, before, k.at, r.SetURL); route != nil {
				table.sets[r.Name] = route
			}
		}
		urls := slices.DeleteFunc(r.URLs, func(u string) bool { return !isUsableFrom(k.at, u) })
		members, err := parseLocations(strings.Join(urls, ","))
		// A region needs no route if the answering location stores it, or forwards its requests and Config.Regional is off.
		if err != nil || r.Member || r.Outside.Releases(region.RowData) && !c.cfg.Regional {
			continue
		}
		if before != nil && before.members[r.Name].sameAs(members) {
			members = before.members[r.Name] // keeps the failover state: which locations are down, and where writes may have committed
		}
		table.members[r.Name] = members
	}
	return ts.store(c.cfg.Fabric, table, c.machine.Clock.Monotonic()+regionTableTTL), nil
}

func (l *locations) sameAs(other *locations) bool {
	return l != nil && slices.Equal(slices.Sorted(slices.Values(l.list)), slices.Sorted(slices.Values(other.list)))
}

// hasRemoteRegions reports whether any call can need another location. If none can, no body has to be parsed. The table may be nil.
func (t *regionTable) hasRemoteRegions() bool { return t != nil && len(t.members) > 0 }

// regionsOf returns the region of each row that a call names, or "" where it cannot tell. For a body that is an array it also
// returns the items. The table may be nil.
func (t *regionTable) regionsOf(k *call) (regions []string, items []json.RawMessage) {
	if t == nil {
		return nil, nil
	}
	var path [5]string // as in /kv/COLLECTION/value/KEY; path[0] is empty
	for i, part := range strings.SplitN(k.path, "/", len(path)) {
		path[i], _ = url.PathUnescape(part)
	}
	route, key, p := path[1], path[3], t.placements[path[2]]
	switch {
	case route == "regions" && key != "":
		return path[2:3], nil
	case k.operations() != nil:
		return t.regionsOfBatch(k.operations()), nil
	case p == nil:
		return nil, nil
	case route == "kv", route == "streams" && key == "messages":
		key = path[4]
	case route == "edges":
		_, key, _ = strings.Cut(k.query.Get("vertex"), "/")
	case route != "document" && route != "why" && route != "home" && route != "files": // these have paths like /ROUTE/COLLECTION/KEY
		return nil, nil
	}
	if key != "" {
		name, _ := p.RegionOfKey(key)
		if p.ShardBy == region.KeyField && route != "streams" && route != "edges" {
			name, _ = p.Target(key, value.Null()) // the key may be bare
		}
		return []string{name}, nil
	}
	body, _ := encodeBody(k.body) // send reports the error
	if json.Unmarshal(body, &items) != nil {
		return []string{regionOfItem(p, route, body)}, nil
	}
	for _, item := range items {
		regions = append(regions, regionOfItem(p, route, item))
	}
	return regions, items
}

// operations returns the operations of an atomic batch, or nil for another call.
func (k *call) operations() []Operation {
	body, _ := k.body.(map[string]any)
	operations, _ := body["operations"].([]Operation)
	return operations
}

// regionsOfBatch returns the first region that an operation names, because a batch writes only one.
func (t *regionTable) regionsOfBatch(operations []Operation) []string {
	for _, o := range operations {
		name := ""
		if p := t.placements[o.Stream]; p != nil && o.Op == "publish" {
			name, _ = p.RegionOfValue(value.String(o.Key))
		} else if p := t.placements[o.Collection]; p != nil {
			text, _ := json.Marshal(o.Document) // send reports the error
			doc, _ := value.Parse(text, value.DefaultLimits)
			name, _ = p.Target(o.Key, doc)
		}
		if name != "" {
			return []string{name}
		}
	}
	return nil
}

// regionOfItem returns the region of a key, a document or a message. The server explains what is wrong with one that has none.
func regionOfItem(p *Placement, route string, text []byte) (name string) {
	switch item, _ := value.Parse(text, value.DefaultLimits); {
	case item.Kind() == value.KindString:
		name, _ = p.RegionOfKey(item.Str())
	case route == "streams":
		key, _ := item.Get("key")
		name, _ = p.RegionOfValue(key)
	default:
		name, _ = p.Target("", item)
	}
	return name
}
