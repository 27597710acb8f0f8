package policy

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/predicate"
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
	return content.With("_key", value.String(key)).With("_id", value.String(stream+"/"+key))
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
	hidden, visible := r.Collection(stream).visibility(func(b *predicate.Bound) bool { return b.Holds(doc) })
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
	if err != nil {
		return err
	}
	doc := messageDocument(stream, key, content)
	matching := slices.DeleteFunc(slices.Clone(r.Collection(stream).writes), func(g *grant) bool { return g.condition != nil && !g.condition.Holds(doc) })
	if len(matching) == 0 {
		return deny("the caller may not publish this message to %q: it meets no row condition of the caller's roles", stream)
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
func (g *grant) ownsKey() bool {
	isContent := func(path value.Path) bool { return len(path) == 0 || path[0] != "_key" && path[0] != "_id" }
	return g.writable == nil && (g.condition == nil || !slices.ContainsFunc(g.condition.Condition().Fields(), isContent))
}
