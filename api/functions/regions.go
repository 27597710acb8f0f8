package functions

import (
	"cmp"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// Some rows may be stored only at certain locations, such as those in the EU. They live in a region: a separate database at those
// locations, attached to a parent fabric. The parent's own collections and streams are called global. A transaction cannot write two
// databases, so each call of a user-defined function runs in one scope: a region, or the parent.

// checkScope keeps a function's database call within the function's scope. A function in a region may read global collections and
// publish to global streams. It may not write global documents, nor revoke tickets (credentials of end users). checkScope
// also passes the key to recordSubject.
func (h *functionHost) checkScope(method string, args []value.Value) error {
	f := h.call.Fabric
	if f.Scope.Region == "" && method != "publish" {
		// In the parent, the transaction itself refuses collections that are stored in regions, and records their region for scripts.
		return nil
	}
	writes, key := true, ""
	switch method {
	case "get", "kv.get":
		writes, key = false, args[1].Str()
	case "update", "replace", "remove", "kv.set", "kv.remove", "files.put", "files.remove", "seal":
		key = args[1].Str()
	case "insert", "upsert", "increment":
	case "publish":
		messageKey, _ := args[2].Get("key")
		writes, key = false, messageKey.Str() // allowed for a global stream too; see export
	case "tickets.revoke":
		if f.Scope.Region != "" {
			return api.Fail(api.WrongScope, "tickets are global, so a function cannot revoke them in region %s", f.Scope.Region)
		}
		return nil
	default:
		return nil
	}
	name := args[0].Str()
	if f.Scope.Region == "" && scope.Placement(f, name) == nil { // the stream is not stored in regions
		return nil
	}
	if err := h.call.CheckVisible(name); err != nil {
		return err
	}
	global, err := scope.IsInParent(f, name)
	if global && writes {
		return api.Fail(api.WrongScope, "%s is global, and this call of the function writes only region %s", errcode.Quote(name), f.Scope.Region)
	}
	h.recordSubject(key)
	return err
}

// recordSubject notes whose personal data the call handles, unless that is known already. The key eu:ana:1 belongs to the person (data
// subject) eu:ana. The call's later HTTP requests, timers and messages to global streams are attributed to that person.
func (h *functionHost) recordSubject(key string) {
	if regionName := h.call.Fabric.Scope.Region; regionName != "" && h.subject == "" {
		h.subject = scope.Subject(regionName, key)
	}
}

// subjectKey returns the key by which an erasure finds the call's requests, timers and messages to global streams.
func (h *functionHost) subjectKey() string {
	f := h.call.Fabric
	key := fabric.JoinSubjects(h.subject, scope.Subject(f.Scope.Region, h.keySubject))
	return cmp.Or(scope.FitSubjects(f.Scope.Region, key, f.Limits().KeyBytes), h.subject)
}

// export publishes from a region to a global stream through a transactional outbox. The function's transaction stores the
// message in the region, from where it is delivered after the commit.
func (h *functionHost) export(name string, m api.StreamMessage) error {
	s, c := h.service, h.call
	if h.trigger.IsNull() {
		return api.Fail(api.WrongScope, "%s is global, and a transaction writes one scope", errcode.Quote(name))
	}
	inParent, regionName := s.Scopes.Parent(c), c.Fabric.Scope.Region
	target := stream.Unshadowed(inParent.Fabric, name)
	if err := api.StreamsOf(s).CheckMessage(inParent, target, m); err != nil {
		return err
	}
	if coll, ok := inParent.Fabric.FindStream(target); ok && coll.Local {
		return api.Fail(api.WrongScope, "%s is a local stream, which region %s cannot reach", errcode.Quote(name), regionName)
	}
	row := export.Row{Target: name, Value: string(m.Payload), Subject: h.subjectKey(), Key: m.Key, EventTime: m.EventTime, Due: m.Due}
	// The region's policy decides whether the message may leave it.
	policy, err := s.Exports.Region(c.Tenant, c.FabricName)
	if err != nil {
		return err
	}
	if err := row.Check(policy, name); err != nil {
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

// regionProperty returns the JSON of the property "region".
func (h *functionHost) regionProperty() []byte {
	name := h.call.Fabric.Scope.Region
	if name == "" && h.scopes != nil {
		name = h.scopes.last
	}
	if name == "" {
		return []byte("null")
	}
	return value.AppendQuoted(nil, name)
}
