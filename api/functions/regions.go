package functions

import (
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// checkScope refuses a host call that reaches outside the scope in which the function runs. A scope is either a region (a child
// fabric that only some locations store) or its parent, whose collections are called global. checkScope also records the data
// subject (the person who owns regional rows) of the first key that the function uses.
func (h *functionHost) checkScope(method string, args []value.Value) error {
	f := h.call.Fabric
	if f.Scope.Region == "" && method != "publish" {
		return nil // the transaction itself refuses placed collections, and records their region for scripts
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

// recordSubject attributes the call's later requests, timers and exports to the data subject of key, unless the call already has a subject.
func (h *functionHost) recordSubject(key string) {
	if regionName := h.call.Fabric.Scope.Region; regionName != "" && h.subject == "" {
		h.subject = scope.Subject(regionName, key)
	}
}

// export adds a message for a global stream to the outbox of the region.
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
	if err := row.Check(s.Exports.Region(c.Tenant, c.FabricName), stream); err != nil {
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
