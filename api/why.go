package api

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Why explains a document's value after concurrent writes were merged: which write each field comes from, and which writes lost.
type Why struct {
	ID, Rev string // Rev is empty if the document does not exist
	Writes  []SourceWrite
	Settled [][]string // paths of fields whose writes are older than the retained history, so their source is unknown
	Lost    []LostWrite
}

// SourceWrite is a write that current fields come from.
type SourceWrite struct {
	Stamped // the write's timestamp and location
	Paths   [][]string
}

// LostWrite is a write that lost to a concurrent one. Its field Restore is the id to pass to Service.Restore.
type LostWrite struct {
	Restore string
	Conflict
}

// Why returns the provenance of a document, newest writes first.
func (s *Service) Why(ctx context.Context, c *Call, collection, key string) (Why, error) {
	out := Why{ID: collection + "/" + key}
	provenance, err := s.Provenance(ctx, c, collection, key)
	if err != nil && AsError(err).Code != DocumentNotFound {
		return out, err
	}
	notFoundErr := err
	out.Rev = provenance.Rev
	for _, f := range provenance.Fields {
		if len(f.Path) == 0 && len(provenance.Fields) > 1 {
			continue // the document's own timestamp is that of its newest field
		}
		out.addSource(f.Stamped, f.Path)
		for _, part := range f.Parts { // a CRDT field can combine several writes
			out.addSource(part.Stamped, f.Path)
		}
	}
	slices.SortFunc(out.Writes, func(a, b SourceWrite) int { return int(b.At - a.At) })
	lost, err := s.lostWrites(ctx, c, collection, key)
	if err != nil {
		return out, err
	}
	state, err := s.planet.MeshState(c.Tenant, c.FabricName) // for the names of the locations
	if err != nil {
		return out, AsError(err)
	}
	var shown []fabric.ConflictRecord
	for _, r := range lost {
		out.Lost = append(out.Lost, LostWrite{r.ID, conflictOf(r.ConflictRecord, state.Names)})
		shown = append(shown, r.ConflictRecord)
	}
	markSeen(ctx, c, shown)
	if notFoundErr != nil && len(out.Lost) == 0 {
		return out, notFoundErr
	}
	c.saw(c.Fabric.Seen()) // the session's later reads must be at least this fresh
	return out, nil
}

// addSource lists a field under the write that it comes from.
func (w *Why) addSource(source Stamped, path []string) {
	if source.Stamp == "" {
		if !slices.ContainsFunc(w.Settled, func(p []string) bool { return slices.Equal(p, path) }) {
			w.Settled = append(w.Settled, path)
		}
		return
	}
	at := slices.IndexFunc(w.Writes, func(s SourceWrite) bool { return s.Stamp == source.Stamp })
	if at < 0 {
		w.Writes = append(w.Writes, SourceWrite{Stamped: source})
		at = len(w.Writes) - 1
	}
	if paths := &w.Writes[at].Paths; !slices.ContainsFunc(*paths, func(p []string) bool { return slices.Equal(p, path) }) {
		*paths = append(*paths, path)
	}
}

func (s *Service) lostWrites(ctx context.Context, c *Call, collection, key string) ([]fabric.LostWrite, error) {
	if err := c.known(collection); err != nil { // it must exist and be visible
		return nil, err
	}
	list, err := c.Fabric.LostWrites(ctx, collection, key)
	if err != nil {
		return nil, AsError(err)
	}
	return list, nil
}

// Restore repeats a lost write of a field or of the whole document. The other fields are unchanged.
func (s *Service) Restore(ctx context.Context, c *Call, collection, key, id string) (WriteReply, error) {
	list, err := s.lostWrites(ctx, c, collection, key)
	if err != nil {
		return WriteReply{}, err
	}
	at := slices.IndexFunc(list, func(l fabric.LostWrite) bool { return l.ID == id })
	if at < 0 {
		return WriteReply{}, Fail(BadParameter, "restore: %s; this location knows no such lost write of %s. Lost writes are kept for a day: list them again", quote(id), quote(collection+"/"+key))
	}
	for attempt := 1; ; attempt++ {
		reply, err := s.tryRestore(ctx, c, &list[at])
		if err == nil || attempt == attempts || AsError(err).Code != RevisionConflict {
			return reply, err
		}
	}
}

// tryRestore makes one attempt, conditional on the document's current revision.
func (s *Service) tryRestore(ctx context.Context, c *Call, l *fabric.LostWrite) (WriteReply, error) {
	path, err := value.ParsePath(l.Path)
	if err != nil {
		return WriteReply{}, AsError(err)
	}
	o := DefaultWriteOptions()
	current, found, err := c.get(ctx, s, l.Collection, l.Key)
	switch {
	case err != nil:
		return WriteReply{}, AsError(err)
	case !found && (len(path) > 0 || !l.Lost.Present):
		return WriteReply{}, Fail(DocumentNotFound, "%s; it was removed, so there is no document to write the field to. Restore the document first", quote(l.Collection+"/"+l.Key))
	case !found:
		return s.Write(ctx, c, OpInsert, l.Collection, l.Key, l.Lost.Value, &o)
	}
	o.IfRev = current.Rev()
	if len(path) == 0 && !l.Lost.Present {
		return s.Write(ctx, c, OpRemove, l.Collection, l.Key, value.Null(), &o)
	}
	doc, err := current.Value()
	if err != nil {
		return WriteReply{}, AsError(err)
	}
	return s.Write(ctx, c, OpReplace, l.Collection, l.Key, restoreAt(doc, path, &l.Lost), &o)
}

// restoreAt returns v with the value at path replaced by what one of two conflicting writes (side) wrote there.
func restoreAt(v value.Value, path value.Path, side *fabric.ConflictSide) value.Value {
	if len(path) == 0 {
		if side.Partial {
			return value.MergePatch(v, side.Value, true, true)
		}
		return side.Value
	}
	if v.Kind() != value.KindObject {
		v = value.Object()
	}
	part, exists := v.Get(path[0])
	if !side.Present && (!exists || len(path) == 1) {
		return v.Without(path[0])
	}
	return v.With(path[0], restoreAt(part, path[1:], side))
}
