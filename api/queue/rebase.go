package queue

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/files"
	"github.com/selvedge-db/selvedge/value"
)

// mayOverwrite reports whether a write can destroy values of a document.
func (w *Write) mayOverwrite() bool {
	if w.Kind == "insert" {
		return w.Options.Overwrite == api.OverwriteReplace || w.Options.Overwrite == api.OverwriteUpdate
	}
	return slices.Contains([]string{"update", "replace", "upsert", "remove", "kvset", "kvdelete"}, w.Kind)
}

// writeRebased applies what a write has changed since its base, and reports the values that it overwrites unseen.
func writeRebased(ctx context.Context, s *api.Service, c *api.Call, w *Write) (api.WriteReply, error) {
	view := c.Tx().View()
	var before fabric.Document
	var stored value.Value
	var r rebase
	reply, err := c.WriteAdjusted(&w.Operation, func(write *fabric.Write) (err error) {
		coll, found := view.Collection(write.Collection)
		if found {
			before, found, _ = view.Get(write.Collection, write.Key)
		}
		if !found { // the write inserts, or fails with an error that the caller may see
			return nil
		}
		if stored, err = before.Value(); err != nil {
			return err
		}
		r = rebase{declared: coll.CRDT, replaces: write.Op == fabric.Replace, mergesObjects: write.MergeObjects, keepsNull: write.KeepNull,
			blind: w.Base.IsNull(), unconfirmed: w.Unconfirmed}
		if r.blind || write.Op == fabric.Remove {
			return nil
		}
		current, err := visibleContent(ctx, s, c, write, stored)
		if err == nil && !current.IsNull() {
			write.Document = r.document(w.Base, write.Document, current)
			write.Incremented = r.incremented
		}
		return err
	})
	if err != nil || stored.IsNull() || w.Rev != "" { // a matching revision proves that the device has seen the document
		return reply, err
	}
	report := func(path value.Path, lost, kept field) {
		c.Tx().ReportOverwrite(fabric.ConflictRecord{Collection: reply.Collection, Key: reply.Key, Path: path.String(),
			Lost: fabric.ConflictSide{Value: lost.Value, Present: lost.present, Stamp: before.Stamp}, Kept: fabric.ConflictSide{Value: kept.Value, Present: kept.present}})
	}
	after, found, err := view.Get(reply.Collection, reply.Key)
	if !found {
		if (w.Kind == "remove" || w.Kind == "kvdelete") && (r.blind || !content(stored).seenAs(nil, content(w.Base))) {
			report(nil, field{stored, true}, field{})
		}
		return reply, err
	}
	result, err := after.Value()
	r.overwritten(nil, field{w.Base, true}, content(stored), content(result), report)
	return reply, err
}

func content(document value.Value) field {
	return field{document.Without("_id").Without("_key").Without("_rev"), true}
}

// visibleContent returns the document without the caller's hidden fields, which a rebased write must not carry. It is null if the
// write stays as it is.
func visibleContent(ctx context.Context, s *api.Service, c *api.Call, w *fabric.Write, stored value.Value) (value.Value, error) {
	if c.Rights == nil {
		return stored, nil
	}
	p := c.Rights.Collection(w.Collection)
	switch reads := p.Right().Has(policy.Read); {
	case !p.HidesFields(), !reads && w.Op == fabric.Update:
		return stored, nil
	case !reads:
		return value.Null(), nil
	}
	doc, err := s.Read(ctx, c, w.Collection, w.Key)
	if err != nil {
		return value.Null(), errcode.Ignore(err, api.DocumentNotFound) // the write must fail as for a missing document
	}
	return doc.Value()
}

// field is a member of a document that may be absent.
type field struct {
	value.Value
	present bool
}

func (f field) member(name string) field {
	v, ok := f.Get(name)
	return field{v, ok}
}

func (f field) equals(other field) bool {
	return f.present == other.present && (value.Identical(f.Value, other.Value) || f.Kind() == value.KindNumber && value.Equal(f.Value, other.Value))
}

// seenAs reports whether a stored value is the one that a device has as its base.
func (f field) seenAs(path value.Path, base field) bool {
	if f.equals(base) || f.IsNull() && base.IsNull() { // a query shows an absent field as null
		return true
	}
	return f.hasFields(path) && base.hasFields(path) && !slices.ContainsFunc(memberNames(f, base), func(name string) bool {
		return !f.member(name).seenAs(path.With(name), base.member(name))
	})
}

// hasFields reports whether the members of a value merge one by one.
func (f field) hasFields(path value.Path) bool {
	return f.Kind() == value.KindObject && (len(path) != 2 || path[0] != files.Member)
}

func memberNames(objects ...field) (names []string) {
	for _, o := range objects {
		for _, m := range o.Members() {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// rebase is a three-way merge of what a device saw (base), what it has sent, and the current document.
type rebase struct {
	declared                 crdt.Declarations
	replaces                 bool         // the device has sent the whole document
	mergesObjects, keepsNull bool         // the options of an update
	blind                    bool         // there is no base, so counters and sets are overwritten too
	unconfirmed              value.Value  // as in Write
	incremented              []value.Path // the counters that it has changed
}

func (r *rebase) document(base, sent, current value.Value) value.Value {
	if _, named := sent.Get(files.Member); !named { // a replace keeps the files
		base = base.Without(files.Member)
	}
	return r.merge(nil, field{base, true}, field{sent, true}, field{current, true}).Value
}

func (r *rebase) merge(path value.Path, base, sent, current field) field {
	switch d := r.declared.At(path); {
	case r.replaces && r.unchanged(path, base, sent):
		return current
	case d.Disputed:
	case d.Type == crdt.Counter:
		if sum, ok := addDifference(base.Value, sent.Value, current.Value, d.Scale); ok {
			r.incremented = append(r.incremented, path)
			return field{sum, true}
		}
	case d.Type == crdt.Set && sent.Kind() == value.KindArray:
		return field{mergeSet(base.Items(), sent.Items(), current.Items()), true}
	case d.Type == crdt.Register && sent.hasFields(path):
		var members []value.Member
		for _, name := range memberNames(sent, current) {
			if r.omits(path.With(name), base.member(name), sent.member(name)) {
				continue
			}
			if merged := r.merge(path.With(name), base.member(name), sent.member(name), current.member(name)); merged.present {
				members = append(members, value.Member{Name: name, Value: merged.Value})
			}
		}
		return field{value.Object(members...), true}
	}
	return sent
}

// omits reports whether an update leaves the member at path alone. A device also sends nested members that it has not
// changed, because it does not know which objects merge whole.
func (r *rebase) omits(path value.Path, base, sent field) bool {
	unchanged := len(path) > 1 && r.mergesObjects && r.unchanged(path, base, sent) && (r.keepsNull || !sent.IsNull())
	return !r.replaces && (!sent.present || unchanged)
}

// unchanged reports whether the device repeats a value that it has from the server.
func (r *rebase) unchanged(path value.Path, base, sent field) bool {
	mark := field{r.unconfirmed, true}
	for _, name := range path {
		mark = mark.member(name)
	}
	return mark.IsNull() && sent.equals(base)
}

// addDifference returns current + sent - base. It fails for a value that the counter cannot hold, which the write then refuses.
func addDifference(base, sent, current value.Value, scale int) (value.Value, bool) {
	from, _ := crdt.Units(base, scale)
	to, exact := crdt.Units(sent, scale)
	units, _ := crdt.Units(current, scale)
	return crdt.Decimal(units+to-from, scale), exact
}

func mergeSet(base, sent, current []value.Value) value.Value {
	items := append(without(current, without(base, sent)), without(sent, base)...)
	slices.SortFunc(items, value.Compare)
	return value.Array(slices.CompactFunc(items, value.Equal)...)
}

func without(items, removed []value.Value) []value.Value {
	removed = slices.SortedFunc(slices.Values(removed), value.Compare)
	return slices.DeleteFunc(slices.Clone(items), func(v value.Value) bool {
		_, found := slices.BinarySearchFunc(removed, v, value.Compare)
		return found
	})
}

// overwritten reports the fields that a write has changed although their values differed from its base.
func (r *rebase) overwritten(path value.Path, base, before, after field, report func(path value.Path, lost, kept field)) {
	switch d := r.declared.At(path); {
	case before.equals(after), before.equals(base):
	case !r.blind && d.Type != crdt.Register && d.Type != crdt.Multi && !d.Disputed && !after.IsNull(): // both writes count
	case before.hasFields(path) && after.hasFields(path):
		for _, name := range memberNames(before, after) {
			r.overwritten(path.With(name), base.member(name), before.member(name), after.member(name), report)
		}
	case !before.seenAs(path, base):
		report(path, before, after)
	}
}
