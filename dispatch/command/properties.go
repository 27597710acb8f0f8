package command

import (
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// Properties are the JSON members that describe a collection. They travel by name, so a new one needs no new Version.
type Properties []value.Member

func codeProperties(c *Coder, p *Properties) {
	Slice(c, p, func(c *Coder, m *value.Member) {
		c.String(&m.Name)
		c.Value(&m.Value)
	})
}

// PropertiesOf describes a collection.
func PropertiesOf(c *api.CollectionInfo) Properties {
	out := []value.Member{
		str("id", c.ID), str("name", c.Name), member("status", value.Int(3)), str("statusString", "loaded"),
		member("type", value.Int(int64(c.Type))), str("collectionModel", c.Model), member("isLocal", value.Bool(c.Local)),
		member("isSystem", value.Bool(c.System)), member("hasStream", value.Bool(c.Stream)), member("isStream", value.Bool(c.IsStream)), member("events", value.Bool(c.Events)),
		member("waitForSync", value.Bool(c.WaitForSync)), member("allowAsync", value.Bool(c.AllowAsync)),
		str("globallyUniqueId", c.ID), str("objectId", c.ID), member("searchEnabled", value.Bool(c.SearchEnabled)),
		member("cacheEnabled", value.Bool(false)), member("keyOptions", c.KeyOptions), member("crdt", c.CRDT), member("schema", c.Schema),
		str("consistency", c.Consistency), member("readOnly", value.Bool(c.ReadOnly)),
	}
	if c.Placement != nil {
		placement, _ := value.Parse([]byte(c.Placement.String()), value.DefaultLimits) // String returns JSON
		out = append(out, member("placement", placement))
	}
	out = append(out, promiseMembers(&c.Promised)...)
	if !c.TimeSeries.IsNull() {
		out = append(out, member("timeseries", c.TimeSeries))
	}
	if !c.Files.IsNull() {
		out = append(out, member("files", c.Files))
	}
	if c.Blobs {
		out = append(out, member("blobs", value.Bool(true)))
	}
	if c.Upkeep != nil {
		out = append(out, str("materialized", c.Materialized), member("upkeep", upkeepValue(c.Upkeep)))
	}
	if c.AcrossRegions {
		out = append(out, member("acrossRegions", value.Bool(true)))
	}
	if c.PerRegion {
		out = append(out, member("perRegion", value.Bool(true)))
	}
	return out
}

// upkeepValue tells how far the rows of a materialized query are.
func upkeepValue(u *api.Upkeep) value.Value {
	out := []value.Member{member("incremental", value.Bool(u.Incremental)), member("complete", value.Bool(u.Complete)), member("progress", value.Float(u.Progress))}
	for name, text := range map[string]string{"because": u.Because, "error": u.Fault, "leftOut": u.LeftOut} {
		if text != "" {
			out = append(out, str(name, text))
		}
	}
	return value.Object(out...)
}

// promiseMembers returns the JSON fields that describe the constraints of a collection. A new constraint is pending until it holds at
// every location. "brokenBy" names existing documents that violate it. For a geo-partitioned collection, "regions" names the
// partitions in which it is pending or violated.
func promiseMembers(p *api.PromisesInfo) []value.Member {
	states := make([]value.Value, len(p.States))
	for i, s := range p.States {
		members := []value.Member{str("name", s.Name), str("state", "pending")}
		if s.Active {
			members[1] = str("state", "active")
		}
		if s.Since > 0 {
			members = append(members, member("since", value.Int(s.Since)))
		}
		if percent, ok := p.Progress[s.Name]; ok {
			members = append(members, member("progress", value.Int(percent)))
		}
		if s.PerRegion {
			members = append(members, member("perRegion", value.Bool(true)))
		}
		if s.ConflictsWith != "" {
			members = append(members, str("conflictsWith", s.ConflictsWith))
		}
		if s.Broken.Count > 0 {
			members = append(members, member("brokenBy", value.Object(member("count", value.Int(s.Broken.Count)), member("keys", textArray(s.Broken.Keys)))))
		}
		if regions := p.Regions[s.Name]; len(regions.PendingIn) > 0 {
			members = append(members, member("regions", value.Object(member("pending", textArray(regions.PendingIn)), member("broken", textArray(regions.BrokenIn)))))
		}
		states[i] = value.Object(members...)
	}
	return []value.Member{member("isSpot", value.Bool(p.IsStrong)), member("strongConsistency", value.Bool(p.IsStrong)), member("strong", p.Strong),
		member("invariants", p.Invariants), member("promises", value.Array(states...))}
}

func member(name string, v value.Value) value.Member { return value.Member{Name: name, Value: v} }

func str(name, text string) value.Member { return member(name, value.String(text)) }

func textArray(texts []string) value.Value {
	items := make([]value.Value, len(texts))
	for i, text := range texts {
		items[i] = value.String(text)
	}
	return value.Array(items...)
}
