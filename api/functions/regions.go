package functions

import (
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// checkScope keeps a function's database call within the function's scope, because a transaction writes only one. A scope is
// either a region, which is a geo-partition that only some locations store, or its parent fabric, whose collections are called
// global. A function in a region may read global collections and publish to global streams, but may not write global documents.
// checkScope also passes the key to recordSubject.
func (h *functionHost) checkScope(method string, args []value.Value) error {
	f := h.call.Fabric
	if f.Scope.Region == "" && method != "publish" {
		return nil // the transaction itself refuses geo-partitioned collections, and records their region for scripts
	}
	writes, key := true, ""
	switch method {
	case "get", "kv.get":
		writes, key = false, args[1].Str()
	case "update", "replace", "remove", "kv.set", "kv.remove":
		key = args[1].Str()
	case "insert", "upsert":
	case "publish":
		messageKey, _ := args[2].Get("key")
		writes, key = false, messageKey.Str() // a global stream gets the message through the outbox
	case "tickets.issue", "tickets.revoke":
		if f.Scope.Region != "" {
			return api.Fail(api.WrongScope, "tickets are global, so a function cannot issue or revoke them in region %s", f.Scope.Region)
		}
		return nil
	default:
		return nil
	}
	name := args[0].Str()
	if f.Scope.Region == "" && scope.Placement(f, name) == nil {
		return nil
	}
	if err := h.call.CheckVisible(name); err != nil {
		return err
	}
	global, err := scope.IsInParent(f, name)
	if global && writes {
		return api.Fail(api.WrongScope, "%s is global, and the function runs in region %s: publish to a global stream, whose function writes it", errcode.Quote(name), f.Scope.Region)
	}
	h.recordSubject(key)
	return err
}

// recordSubject attributes the call's later HTTP requests, timers and exports to the data subject of key, the person whom the
// row belongs to, unless the call already has a subject.
func (h *functionHost) recordSubject(key string) {
	if regionName := h.call.Fabric.Scope.Region; regionName != "" && h.subject == "" {
		h.subject = scope.Subject(regionName, key)
	}
}

// export publishes from a region to a global stream through a transactional outbox. The function's transaction stores the
// message in the region, from where it is delivered after the commit.
func (h *functionHost) export(stream string, m api.StreamMessage) error {
	s, c := h.service, h.call
	if h.trigger.IsNull() {
		return api.Fail(api.WrongScope, "%s is global, and a transaction writes one scope", errcode.Quote(stream))
	}
	inParent, regionName := s.Scopes.Parent(c), c.Fabric.Scope.Region
	if err := api.StreamsOf(s).CheckMessage(inParent, stream, m); err != nil {
		return err
	}
	if coll, ok := inParent.Fabric.Collection(stream); ok && coll.Local {
		return api.Fail(api.WrongScope, "%s is a local stream, which region %s cannot reach", errcode.Quote(stream), regionName)
	}
	row := export.Row{Target: stream, Value: string(m.Payload), Subject: h.subject, Key: m.Key, EventTime: m.EventTime, Due: m.Due}
	policy, err := s.Exports.Region(c.Tenant, c.FabricName)
	if err != nil {
		return err
	}
	if err := row.Check(policy, stream); err != nil {
		return err
	}
	if !m.Properties.IsNull() {
		row.Properties = string(value.AppendJSON(nil, m.Properties))
	}
	if h.exports == nil {
		h.exports = export.NewQueue(c.Fabric, export.Owner{Kind: export.Function, Name: h.function.Name}, s.Compute.Rand.Uint64())
	}
	w, err := h.exports.Add(row)
	if err == nil {
		_, err = c.Tx().Write(w)
	}
	return err
}
