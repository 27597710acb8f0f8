package api

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	suspendable "github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A group of key-values is the entries that have the same groupID. That is an ordinary field, so groups store nothing of their own,
// and roles, promises and merges apply to it as to any other.
const groupField = "groupID"

// The size of a transaction that changes a part of a group.
const (
	groupBatchEntries = 1000
	groupBatchBytes   = 1 << 20
)

// KVGroupOf returns the group of an entry, or "". A groupID that is not a string counts as its JSON text.
func KVGroupOf(d *Document) string {
	id, _ := value.Lazy(d.Text).Get(groupField)
	if id.IsNull() || id.Kind() == value.KindString {
		return strings.Clone(id.Str()) // the text may be valid during a visit only
	}
	return string(value.AppendJSON(nil, id))
}

// RequireGroups returns nil.
//
// Deprecated: Every location knows groups.
func (p *PlacedRows) RequireGroups(context.Context) error { return nil }

// eachEntry visits the entries that the caller sees: those of a group, or all if group is empty.
func (s *Service) eachEntry(ctx context.Context, c *Call, collection, group string, visit func(*Document) error) error {
	list, err := s.KVPage(ctx, c, collection, Page{Limit: -1, Group: group})
	if err != nil {
		return err
	}
	defer list.Close()
	defer suspendable.Suspend(ctx)()
	return list.Each(ctx, visit)
}

// KVCountGroup counts the entries of a group.
func (s *Service) KVCountGroup(ctx context.Context, c *Call, collection, group string) (n int64, err error) {
	err = s.eachEntry(ctx, c, collection, group, func(*Document) error {
		n++
		return nil
	})
	return n, err
}

// KVGroups returns a page of the names of the groups.
func (s *Service) KVGroups(ctx context.Context, c *Call, collection string, p Page) ([]string, error) {
	var names []string
	kept := 0
	err := s.eachEntry(ctx, c, collection, "", func(d *Document) error {
		if name := KVGroupOf(d); name != "" {
			names = append(names, name)
		}
		if len(names) > 2*kept+groupBatchEntries { // memory follows the page, not the collection
			names = p.WithSkipped().OfNames(names)
			kept = len(names)
		}
		return nil
	})
	return p.OfNames(names), err
}

// WithSkipped extends a page by the rows that its offset skips.
func (p Page) WithSkipped() Page {
	if p.Limit >= 0 {
		p.Limit += p.Offset
	}
	p.Offset = 0
	return p
}

// OfNames sorts names in place, and returns the distinct ones on the page.
func (p Page) OfNames(names []string) []string {
	names = slices.DeleteFunc(names, p.beginsAfter)
	slices.Sort(names)
	names = slices.Compact(names)
	if p.Descending {
		slices.Reverse(names)
	}
	names = names[min(max(p.Offset, 0), len(names)):]
	if p.Limit >= 0 {
		names = names[:min(p.Limit, len(names))]
	}
	return names
}

// beginsAfter reports whether After excludes a key.
func (p Page) beginsAfter(key string) bool {
	return p.After != "" && (key == p.After || key < p.After != p.Descending)
}

// KVTruncateGroup removes the entries of a group. It needs the rights of KVTruncate.
func (s *Service) KVTruncateGroup(ctx context.Context, c *Call, collection, group string) error {
	_, err := truncateGroup(ctx, s, c, collection, TruncateOptions{Group: group})
	return err
}

func truncateGroup(ctx context.Context, s *Service, c *Call, collection string, o TruncateOptions) (split bool, err error) {
	if err := c.may(collection, policy.Admin); err != nil {
		return false, err
	}
	if err := requireUnrestricted(c, collection); err != nil {
		return false, err
	}
	return s.writeGroup(ctx, c, o.Group, fabric.NewWrite(fabric.Remove, collection, "", value.Null()), o.Atomic)
}

// KVRenameGroup moves the entries of a group that the caller sees into another group, which may have entries already.
func (s *Service) KVRenameGroup(ctx context.Context, c *Call, collection, from, to string) error {
	patch := value.Object(value.Member{Name: groupField, Value: value.String(to)})
	_, err := s.writeGroup(ctx, c, from, fabric.NewWrite(fabric.Update, collection, "", patch), false)
	return err
}

// writeGroup applies a write to each entry of a group, in batches, so that a group can have any size. It takes one transaction if
// atomic is set or the call has one. split reports that it has taken several.
func (s *Service) writeGroup(ctx context.Context, c *Call, group string, w fabric.Write, atomic bool) (split bool, err error) {
	if group == "" {
		return false, Fail(BadParameter, "the name of the group is empty")
	}
	if err := c.checkWriteLevel(w.Collection); err != nil {
		return false, err
	}
	if err := awaitAllHomes(ctx, s, c, []string{w.Collection}); err != nil { // a stale copy lacks entries of the group
		return false, err
	}
	var keys []string
	size, done, maxWrites := 0, 0, c.Fabric.Limits().Writes
	flush := func() error {
		_, err := s.atomically(ctx, c, rows.CommitOptions{Turn: cpuShareOf(c)}, func(j *joined) error { return j.writeMembers(group, keys, w) })
		if err == nil {
			split = split || done > 0 && len(keys) > 0
			keys, size, done = keys[:0], 0, done+len(keys)
		}
		return err
	}
	err = s.eachEntry(ctx, c, w.Collection, group, func(d *Document) error {
		keys, size = append(keys, d.Key), size+len(d.Text)
		if atomic && len(keys) > maxWrites {
			return Fail(TransactionTooLarge, "nothing was removed: the group has more than the %d entries of one transaction", maxWrites).
				WithHelp("Truncate the group with `atomic=false`.")
		}
		if atomic || c.joined != nil || len(keys) < groupBatchEntries && size < groupBatchBytes {
			return nil
		}
		return flush()
	})
	if err == nil {
		err = flush()
	}
	if err == nil || done == 0 {
		return split, err
	}
	e := *AsError(err)
	e.Message += fmt.Sprintf("; the request stopped after %d entries of the group: repeat it for the rest", done)
	e.InDoubt = true
	return split, &e
}

// writeMembers applies a write to those of the keys that are still in the group.
func (j *joined) writeMembers(group string, keys []string, w fabric.Write) error {
	writes := make([]fabric.Write, 0, len(keys))
	for _, key := range keys {
		doc, found, err := j.get(w.Collection, key)
		if err != nil {
			return err
		}
		if found && KVGroupOf(&doc) == group {
			w.Key = key
			writes = append(writes, w)
		}
	}
	_, err := j.all(writes)
	return err
}
