package policy

import (
	"slices"

	"github.com/selvedge-db/selvedge/internal/streamname"
	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// To the rules for rows and fields, a message is a document: the members of its JSON value, with the key of the message as _key.

// messageDocument returns what conditions see of a message. The value cannot supply _key or _id, because a publisher could forge them.
func messageDocument(stream, key string, content value.Value) value.Value {
	if content.Kind() != value.KindObject {
		content = value.Object()
	}
	if key == "" {
		return content.Without("_key").Without("_id")
	}
	return content.With("_key", value.String(key)).With("_id", value.String(streamname.Bare(stream)+"/"+key))
}

// appliesToStream reports whether the rules that cover a stream were written for it. Those of "*" were written for documents, and a
// condition such as d.secret != true would hold for every message, so they open no stream.
func (r *Role) appliesToStream(name string) bool {
	_, named := r.fields[name]
	if entryFor(r.rows, name) != nil {
		named = r.rows[name] != nil
	} else if f := entryFor(r.fields, name); f.hide == nil && f.change == nil && !f.hidesAll {
		return true
	}
	return named && name != wildcard
}

// matchesMessage reports whether a grant covers a message. doc is its messageDocument.
func (g *grant) matchesMessage(content, doc value.Value) bool {
	if !g.inStreams || meansEnvelope(g.hide, doc) {
		return false
	}
	if g.condition == nil {
		return true
	}
	// Consumers may find fields where the condition finds none: in the items of an array, or in JSON that repeats a member.
	if content.Kind() != value.KindObject && g.readsContent() {
		return false
	}
	return !meansEnvelope(g.condition.Condition().Fields(), doc) && g.condition.Holds(doc)
}

// meansEnvelope reports whether a rule has only paths such as value.pin, which fit a message as replies show it, but not its value.
// That rule would restrict nothing.
func meansEnvelope(paths []value.Path, doc value.Value) bool {
	for _, path := range paths {
		if len(path) == 0 || !slices.Contains([]string{"value", "payload", "key", "properties"}, path[0]) {
			return false
		}
		if _, found := doc.Get(path[0]); found {
			return false
		}
	}
	return len(paths) > 0
}

// AllowsSomeMessages reports whether RestrictsMessages holds, and the rules of some role apply to the stream.
func (r *Rights) AllowsSomeMessages(stream string, right Right) bool {
	_, isChanges := rows.PublisherOf(stream) // its rules are those of the documents
	return !isChanges && r.RestrictsMessages(stream, right) && r.withoutTopics(stream).streamRight.Has(right)
}

// CheckStreamRules refuses a restricted caller none of whose rules apply to a stream.
func (r *Rights) CheckStreamRules(stream string, right Right) error {
	if !r.RestrictsMessages(stream, right) || r.AllowsSomeMessages(stream, right) {
		return nil
	}
	if publisher, ok := rows.PublisherOf(stream); ok {
		return deny("the right to all rows and fields of %q is missing: follow its change feed, which applies the caller's roles", publisher)
	}
	return deny(`the right to all rows and fields of %q is missing, and rules for "*" open no stream: repeat them under its name`, stream)
}

// RestrictsMessages reports whether the caller has Read or Write in a stream, but under rules for rows or fields. It is false where
// topic patterns grant that right, because the patterns then decide alone.
func (r *Rights) RestrictsMessages(stream string, right Right) bool {
	if r == nil {
		return false
	}
	own := r.withoutTopics(stream)
	whole := right == Read && own.seesAll || right == Write && own.changesAll
	return own.right.Has(right) && !whole && !r.topicRight(stream).Has(right)
}

// RedactMessage returns a payload without its hidden fields, or false if the message is hidden. It uses the present memberships.
func (r *Rights) RedactMessage(stream, key string, payload []byte) (shown []byte, visible bool, err error) {
	if r, err = r.Current(); err != nil {
		return nil, false, err
	}
	content, parseErr := value.Parse(payload, value.DefaultLimits)
	doc := messageDocument(stream, key, content)
	hidden, visible := r.Collection(stream).hiddenBy(func(g *grant) bool { return g.matchesMessage(content, doc) })
	switch {
	case !visible:
		return nil, false, nil
	case hidden == nil || len(payload) == 0:
		return payload, true, nil
	case parseErr != nil: // fields cannot be removed from another format
		return nil, false, nil
	}
	return value.AppendJSON(nil, hidden.strip(content)), true, nil
}

// CheckMessage checks that the caller may publish a message. content is null if the payload is not JSON. It uses the present memberships.
func (r *Rights) CheckMessage(stream, key string, content value.Value, retain bool) error {
	r, err := r.Current()
	if err == nil {
		err = r.CheckStreamRules(stream, Write)
	}
	if err != nil {
		return err
	}
	doc := messageDocument(stream, key, content)
	matching := slices.DeleteFunc(slices.Clone(r.Collection(stream).writes), func(g *grant) bool { return !g.matchesMessage(content, doc) })
	if len(matching) == 0 {
		return deny("the caller may not publish this message to %q: it meets no rule of the caller's roles", stream)
	}
	if !slices.ContainsFunc(matching, func(g *grant) bool { return g.hidden == nil && g.writable == nil }) {
		if content.Kind() != value.KindObject {
			return deny("the caller may not publish this message to %q: a role restricts its fields, so it must be a JSON object", stream)
		}
		if path := forbiddenChange(matching, value.Null(), content, nil); path != nil {
			return deny("the caller may not publish the field %q to %q", path, stream)
		}
	}
	// The replaced message may still be at another location, so only a right to every message of the key is enough.
	replaces := retain || key != "" && r.limit != nil && r.limit.Compacted != nil && r.limit.Compacted(stream)
	if replaces && !slices.ContainsFunc(matching, (*grant).ownsKey) {
		return deny("the caller may not replace the last message of a key in %q, as retaining and compaction do: "+
			`that needs a role without "change" whose row condition reads only d._key`, stream)
	}
	return nil
}

// ownsKey reports whether a grant that matches one message may remove all messages with the same key.
func (g *grant) ownsKey() bool { return g.writable == nil && !g.readsContent() }

// readsContent reports whether the grant has a condition on more than the key.
func (g *grant) readsContent() bool {
	return g.condition != nil && slices.ContainsFunc(g.condition.Condition().Fields(), predicate.IsContent)
}
