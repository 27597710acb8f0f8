package api

import (
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// An MQTT session that subscribes to a placed stream has a part in each region: a session at one member, which package mqtt runs.

// RegionsOfKeys lists the regions, hidden ones included, in which a placed stream can have the keys that an MQTT filter matches.
// namesSubject reports that the filter has the name of a data subject, which only its region may store.
func (s Streams) RegionsOfKeys(c *Call, streamName, filter string) (regions []string, namesSubject bool, _ error) {
	coll, ok := c.Fabric.FindStream(streamName)
	if !ok || coll.Placement == nil {
		return nil, false, nil
	}
	p := coll.Placement
	first, _, _ := strings.Cut(filter, "/")
	isDerived := coll.Publisher.Name != "" || len(stream.Sources(coll)) > 0 // its messages stay where their source is
	_, isSubject := region.SubjectOf(first)
	only := ""
	switch {
	case len(p.Concurrent) > 0:
	case p.By != "" && isSubject:
		only, _ = region.OfKey(first)
	case len(p.Here) == 0 && !isDerived && !strings.ContainsAny(filter, "+#"):
		only, _ = p.RegionOfValue(value.String(filter)) // no message can have a key that has no region
		if only == "" {
			return nil, false, nil
		} else if p.ShardBy != "" {
			return []string{only}, false, nil
		}
	case p.ShardBy != "": // this location may not have heard of all shards yet
		for i := range p.Shards {
			regions = append(regions, region.ShardName(i+1, p.Shards))
		}
		return regions, false, nil
	}
	readable, hidden, err := s.service.Scopes.Caller(c).Regions(p)
	regions = slices.DeleteFunc(append(readable, hidden...), func(name string) bool { return only != "" && name != only })
	return regions, only != "" && len(regions) > 0 && strings.Contains(filter, ":"), err
}

// PartRoute is the way from an MQTT session to its part in a region.
type PartRoute struct {
	Caller *RegionCaller
	Member string // the location that has the part
	Suffix string // what the member adds to the names of this location's sessions and local subscriptions
}

// RouteToPart keeps a part at its member, unless that is empty or has left the region.
func (s *Scopes) RouteToPart(ctx context.Context, c *Call, regionName, member string) (PartRoute, error) {
	info, err := s.Find(c, regionName)
	switch {
	case err != nil:
		return PartRoute{}, err
	case slices.Contains(info.Locations, member):
	case info.Member:
		member = s.location
	case len(info.Locations) == 0:
		return PartRoute{}, regionfeed.Interruption(regionName)
	default:
		if err := s.noteKeepers(ctx, c, []string{regionName}); err != nil && c.Fabric.WritesRefused() == nil { // it may get a shared subscription
			return PartRoute{}, err
		}
		member = s.keeper(c, info)
	}
	seen := &Call{Tenant: c.Tenant, FabricName: c.FabricName, Fabric: c.Fabric, seen: c.Fabric.Seen()}
	rc := s.Caller(c)
	rc.pinned, rc.members = true, map[string]string{regionName: member}
	rc.caller.MQTT, rc.caller.Session = true, string(s.service.AppendSession(nil, seen)) // the member must know the streams and the credential
	route := PartRoute{Caller: rc, Member: member}
	if member != s.location {
		route.Suffix = outsiderMark + s.location
	}
	return route, nil
}

// PartName converts the name of an MQTT session to that of its parts, and back. The names differ, because the same client may also
// have a session that it has opened in a region directly.
func PartName(session string) string {
	const digits, inverted = "0123456789abcdef", "fedcba9876543210"
	last := len(session) - 1
	return session[:last] + string(inverted[strings.IndexByte(digits, session[last])])
}
