package fabric

import (
	"slices"

	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

const (
	// RetainsOption in CollectionSpec.Extra marks a collection that holds the retained (last) message of each key of a stream.
	// A user's collection that merely has the name of such a collection lacks the option, and has permissions of its own.
	RetainsOption = "retains"
	// RetainedCopy is the field of such a document that holds the encoded message as subscribers receive it.
	RetainedCopy = "message"
)

// retainedUnit makes a write of a retained message assign all its fields, so that the later of two concurrent ones wins each of them.
var retainedUnit = schema.Unit{
	TopLevelFields: []string{RetainedCopy, "payload", "properties", "tag", "value"},
	Paths:          []value.Path{{RetainedCopy}, {"payload"}, {"properties"}, {"tag"}, {"value"}},
}

func isMessageField(top string) bool { return slices.Contains(retainedUnit.TopLevelFields, top) }

// withRetainedUnit adds retainedUnit to the units of a collection's constraints. Units must not overlap, so it absorbs those that share a
// field with it. An object that is assigned whole needs no unset of its absent members, which would make it merge by member again.
func withRetainedUnit(declared []schema.Unit, assignsWhole bool) (units []schema.Unit) {
	message := retainedUnit
	for _, u := range declared {
		if !slices.ContainsFunc(u.TopLevelFields, isMessageField) {
			units = append(units, u)
			continue
		}
		fields := slices.DeleteFunc(slices.Clone(u.TopLevelFields), isMessageField)
		paths := slices.DeleteFunc(slices.Clone(u.Paths), func(path value.Path) bool { return assignsWhole && isMessageField(path[0]) })
		message = schema.Unit{TopLevelFields: slices.Concat(message.TopLevelFields, fields), Paths: slices.Concat(message.Paths, paths)}
	}
	return append(units, message)
}

// isInsideMessage reports whether a merge rule for a path would mix the members of two retained messages.
func isInsideMessage(path value.Path) bool { return len(path) > 1 && isMessageField(path[0]) }

// checkRetainedRules refuses new merge rules inside retained messages. declared has those of the collection after the change.
func checkRetainedRules(coll *schema.Collection, declared crdt.Declarations) (err error) {
	declared.Visit(func(path value.Path, _ crdt.Declaration) {
		if mergesRetained(coll) && isInsideMessage(path) && coll.CRDT.At(path).Type == crdt.Register {
			err = failure(BadArgument, "field %s is part of a retained message, which wins or loses whole: copy the messages to another collection, and declare the rule there", path).
				in(coll.Name, "")
		}
	})
	return err
}

// mergeRules returns the rules that a write follows. Earlier versions have accepted rules inside retained messages, which have no effect
// unless they keep a promise.
func (d *writing) mergeRules() (rules crdt.Declarations) {
	if !d.assignsWhole || d.collection.CRDT.Empty() {
		return d.collection.CRDT
	}
	d.collection.CRDT.Visit(func(path value.Path, rule crdt.Declaration) {
		if !isInsideMessage(path) || rule.Sides != 0 || rule.Type == crdt.Increasing {
			rules, _ = rules.With(path, rule) // they fit together in the collection
		}
	})
	return rules
}

// mergesRetained reports whether a collection has retained messages that other locations can write too.
func mergesRetained(coll *schema.Collection) bool {
	return coll.Extra[RetainsOption] != "" && !coll.Local
}

// assignsWholeObjects reports whether all members can merge the operations of withWholeObjects.
func (c *Core) assignsWholeObjects() bool { return c.allMembersHaveRepairs() }

// withWholeObjects turns the inserts of objects into some top-level fields into assignments. Concurrent inserts would merge member by
// member, into a message that no device has sent.
func withWholeObjects(ops []crdt.Op, fields []string) (out []crdt.Op) {
	for _, op := range ops {
		var assigned []crdt.Op
		switch {
		case op.Kind != crdt.OpInsert:
		case len(op.Path) == 1 && slices.Contains(fields, op.Path[0]):
			op.Kind = crdt.OpAssign
		case len(op.Path) == 0:
			for _, name := range fields {
				if v, _ := op.Value.Get(name); v.Kind() == value.KindObject {
					op.Value, assigned = op.Value.Without(name), append(assigned, crdt.Op{Kind: crdt.OpAssign, Path: value.Path{name}, Value: v})
				}
			}
		}
		out = append(append(out, op), assigned...)
	}
	return out
}

// reasonMixed marks the conflict record of an object that has members of two retained messages.
const reasonMixed = "mixed"

// exposedObjects returns, by field, the objects of a stored retained message if ops write a concurrent one. The two merge
// by member while a location may run an older version, or if a rule inside them keeps a promise.
func (m *merging) exposedObjects(d *writing, doc *crdt.Document, ops []crdt.Op) (objects map[string]ConflictSide) {
	isUnseen := func(field string) bool { return !doc.IsMemberCovered(field, m.seen) }
	writesMessage := func(op crdt.Op) bool {
		return len(op.Path) == 0 && op.Kind == crdt.OpInsert || len(op.Path) > 0 && isMessageField(op.Path[0]) && op.Kind != crdt.OpGive
	}
	if !mergesRetained(d.collection) || !slices.ContainsFunc(ops, writesMessage) || !slices.ContainsFunc(retainedUnit.TopLevelFields, isUnseen) {
		return nil
	}
	objects = map[string]ConflictSide{}
	for _, field := range retainedUnit.TopLevelFields {
		if v := doc.Members(value.Path{field}, d.collection.CRDT); len(v.Members()) > 0 {
			objects[field] = ConflictSide{Value: v, Present: true, Stamp: doc.Touched()}
		}
	}
	return objects
}

// reportMixed records the exposed objects that have merged by member. An older version sends only the members that it has changed, so
// the result cannot be compared with its message.
func (m *merging) reportMixed(d *writing, doc *crdt.Document, exposed map[string]ConflictSide) {
	if len(exposed) == 0 {
		return
	}
	shown, _ := doc.View(d.collection.CRDT)
	for field, before := range exposed {
		whole := slices.ContainsFunc(doc.Root().Children, func(c crdt.Child) bool { return c.Name == field && c.Node.HoldsWholeObject() })
		if v, _ := shown.Get(field); v.Kind() == value.KindObject && !whole {
			m.conflictAt(m.entry.Stamp, ConflictRecord{Collection: d.collection.Name, Key: d.key, Path: field, Reason: reasonMixed, At: m.wallMs,
				Kept: ConflictSide{Value: v, Present: true, Stamp: m.entry.Stamp}, Lost: before})
		}
	}
}

// withoutStaleCopy removes RetainedCopy from a document whose other fields were edited, so that subscribers get the edit.
func withoutStaleCopy(before, after value.Value) value.Value {
	old, _ := before.Get(RetainedCopy)
	if kept, _ := after.Get(RetainedCopy); old.Str() != "" && kept.Str() == old.Str() && !value.Identical(before, after) {
		return after.Without(RetainedCopy)
	}
	return after
}

// RetainedSuffix follows the name of a stream in that of the collection with its retained messages.
const RetainedSuffix = "-retained"

// RetainedSpec declares a collection of retained messages.
func RetainedSpec(name string, local bool) CollectionSpec {
	return CollectionSpec{Name: name, Type: DocumentCollection, Model: "DOC", Local: local, Extra: map[string]string{RetainsOption: "true"}}
}
