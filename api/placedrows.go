package api

import (
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// PlacedRows routes one API call to the rows of a geo-partitioned ("placed") collection. The client addresses one fabric, the parent,
// but each row is stored in a region: a child fabric that only some locations replicate, such as "eu" for European customers.
type PlacedRows struct {
	Name       string
	Placement  *region.Placement
	Keyless    bool // the rows are time-series points or messages
	definition *fabric.Collection
	scopes     *Scopes // passes calls from the parent to its regions
	call       *Call
	resolver   regional.Resolver
	mayPublish bool // Streams.MayPublish has passed
}

// Placed returns nil unless the call is in a parent fabric that has a placed collection of that name.
func (s *Scopes) Placed(c *Call, name string) *PlacedRows {
	if !c.Fabric.Schema().HasPlaced() || c.Fabric.Scope.Region != "" {
		return nil
	}
	coll, ok := c.Fabric.Collection(name)
	if !ok || coll.Placement == nil || c.open(name) != nil { // open refuses collections that requests may not access
		return nil
	}
	return &PlacedRows{Name: name, Placement: coll.Placement, Keyless: coll.Series != nil || coll.Stream != nil, definition: coll, scopes: s, call: c, resolver: s.Resolver(c)}
}

// Regions lists the regions that can hold rows.
func (p *PlacedRows) Regions() (names []string, err error) {
	for i := range p.resolver.Regions {
		if name := p.resolver.Regions[i].Name; p.Placement.Includes(name) {
			names = append(names, name)
		}
	}
	return names, p.resolver.ListErr
}

// MayStore reports whether any row may touch this location's disk: it replicates all of the collection's regions, or those are shards.
func (p *PlacedRows) MayStore() bool {
	return p.resolver.ListErr == nil && !slices.ContainsFunc(p.resolver.Regions, func(info regional.Info) bool {
		rest, isShard := region.CutShard(info.Name)
		isShard = isShard && rest == "" && p.Placement.ShardBy != "" && info.Releases(region.RowData)
		return !info.Member && !isShard && p.Placement.Includes(info.Name)
	})
}

// Admit enforces data residency: rows of the named region may pass through a location outside it only if its policy is region.Forward.
func (p *PlacedRows) Admit(name string) error {
	info, err := p.resolver.Find(name)
	if err == nil && p.scopes.leavesRegion(p.call, info) && !info.Releases(region.RowData) {
		return p.scopes.OutsideError(p.call, info)
	}
	return err
}

// DelegateWaitsToRegions marks the call's read consistency and write concern as met in the parent. Each region enforces them for its rows.
func (p *PlacedRows) DelegateWaitsToRegions() {
	p.call.stable, p.call.copies, p.call.newest = false, 0, true // newest: a strong read counts as satisfied
}

// Limits returns the limits that apply to all parts of the call together.
func (p *PlacedRows) Limits() Limits { return p.scopes.service.Limits() }

// CheckKeyValues fails unless this is a key-value collection.
func (p *PlacedRows) CheckKeyValues() error { return p.call.keyValue(p.Name) }

// Describe returns the definition of the collection, with its state in all regions.
func (p *PlacedRows) Describe(ctx context.Context) (CollectionInfo, error) {
	return p.scopes.service.Collection(ctx, p.call, p.Name)
}

// RegionOfKey returns the region of a stored row.
func (p *PlacedRows) RegionOfKey(key string) (string, error) {
	return p.resolver.OfKey(p.Name, p.Placement, key)
}

// RegionOfMessage returns the region of a new message.
func (p *PlacedRows) RegionOfMessage(key string) (string, error) {
	return p.resolver.OfValue(p.Placement, value.String(key))
}

// RegionOfItem returns the region of an item of a bulk write.
func (p *PlacedRows) RegionOfItem(op Op, item value.Value) (string, error) {
	key, err := itemOf(op, p.Name, item)
	switch {
	case err != nil:
		return "", err
	case op != OpInsert:
		return p.RegionOfKey(key)
	case p.Keyless:
		placementValue, _ := item.Get(p.Placement.Field())
		return p.resolver.OfValue(p.Placement, placementValue)
	}
	return p.resolver.OfNewRow(p.Placement, key, item)
}

// List reads a page of rows from the named region. It returns nil unless this machine runs the region and has a complete copy.
func (p *PlacedRows) List(ctx context.Context, name string, page Page) (*Listing, error) {
	s := p.scopes.service
	if err := p.Admit(name); err != nil || !s.Routes.Runs(p.call.Tenant, region.FabricName(p.call.FabricName, name)) {
		return nil, err
	}
	c, err := p.scopes.Enter(ctx, p.call, name) // the same caller, now addressing the region
	if err != nil {
		if code := AsError(err).Code; code == OutsideRegion || code == RegionUnreachable {
			err = nil
		}
		return nil, err
	}
	list, err := s.List(ctx, c, p.Name, page)
	if err != nil {
		return nil, err
	}
	if err := s.awaitDurability(ctx, c, false); err != nil {
		list.Close()
		return nil, err
	}
	p.scopes.MergeSession(p.call, string(s.AppendSession(nil, c)), strings.Join(c.lost, ", ")) // the caller's session token now covers the read
	p.call.SawLateRows = p.call.SawLateRows || c.SawLateRows
	return list, nil
}

// publishCall returns the ids of the messages, with spaces between them.
var publishCall = call.Call[[]regionalMessage, string]{Method: "publish", From: call.AnyLocation, To: call.Region, Shows: region.RowData,
	Valid: func(messages *[]regionalMessage) bool { return len(*messages) > 0 }, Request: call.Gob[[]regionalMessage](), Reply: call.Text()}

// regionalMessage is the wire form of a Publication between locations.
type regionalMessage struct {
	Stream, Key         string
	Properties, Payload []byte
	EventTime, Due      int64
	JSON, Retain        bool
	Tag                 MessageTag
}

// Publish commits messages of a connection at a member, which relies on AuthorizeMessage. It may be called concurrently.
//
// Deprecated: messages reach a member as commands.
func (p *PlacedRows) Publish(ctx context.Context, regionName string, list []StreamMessage) (ids []string, err error) {
	messages := make([]regionalMessage, len(list))
	for i, m := range list {
		messages[i] = regionalMessage{p.Name, m.Key, value.AppendJSON(nil, m.Properties), m.Payload, m.EventTime, m.Due, m.JSON, m.Tag.Retain, m.Tag}
	}
	to := locationroute.Destination{Ref: p.scopes.ref(p.call, regionName), Publishes: true}
	reply, err := publishCall.Over(messages, p.scopes.members.Carrier(ctx, to))
	return strings.Fields(reply), orNil(err)
}

// servePublish is the receiving end of PlacedRows.Publish, at a location of the region. The sender has checked the client's permissions.
// Version 0.4.0 publishes in this way until it has heard from all locations.
func (s *Scopes) servePublish(ctx context.Context, in call.Inbound, sent []regionalMessage) (_ string, err error) {
	c := &Call{Tenant: in.Tenant, FabricName: in.FabricName(), Fabric: in.Fabric}
	messages := make([]StreamMessage, len(sent))
	for i, m := range sent {
		messages[i] = StreamMessage{Key: m.Key, EventTime: m.EventTime, Due: m.Due, Payload: m.Payload, JSON: m.JSON, Tag: m.Tag}
		if messages[i].Properties, err = value.Parse(m.Properties, value.DefaultLimits); err != nil {
			return "", AsError(err)
		}
	}
	c.mqtt = sent[0].Tag.MQTT
	ids, err := StreamsOf(s.service).Publish(ctx, c, sent[0].Stream, messages)
	return strings.Join(ids, " "), err
}
