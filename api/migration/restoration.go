package migration

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// Of two concurrent writes the later one wins, but an application's write must win over a migration's. So each transaction of this
// package that changes rows also writes its location's watch: a document that keeps the logs and the conflict records until that
// transaction is stable. Meanwhile the location repeats the writes that have lost to it.
//
// Such a restoration has the level of the lost write, so that of an old version gets a marker and is migrated. It writes the watch too,
// because it must not win over other writes of the application either.

// watch is the content of that document.
type watch struct {
	Since clock.Time `json:"since"` // the transactions are in the entries after it
	Count int64      `json:"count"` // changes the document, so that it has the stamp of the last of them

	id    string
	stamp clock.Stamp
}

// renewWatch must be the last step of a transaction.
func (r *Runner) renewWatch(tx *fabric.Tx) error {
	self, members := r.Fabric.Membership()
	if _, exists := tx.View().Collection(fabric.LateWritesCollection); !exists || len(members.Members()) < 2 || len(migrated(r.Fabric)) == 0 {
		return nil
	}
	changes, _ := tx.Changes()
	if !slices.ContainsFunc(changes, func(c fabric.TxChange) bool { return !reserved.Hidden(c.Collection) }) {
		return nil
	}
	id, w := fmt.Sprintf("%s%x", fabric.WatchPrefix, uint32(self)), watch{Since: tx.View().Vector().At(self)}
	d, found, err := tx.View().Get(fabric.LateWritesCollection, id)
	if found && err == nil {
		err = loadRecord(d.Text, &w)
	}
	if w.Count++; err != nil {
		return err
	}
	return putRecord(tx, id, w)
}

// ownWatches returns this location's watch, and those that it has inherited.
func (r *Runner) ownWatches() (all []watch, err error) {
	v := r.Fabric.View()
	defer func() { _ = v.Close() }()
	if _, exists := v.Collection(fabric.LateWritesCollection); !exists {
		return nil, nil
	}
	scanErr := v.EachBetween(fabric.LateWritesCollection, fabric.WatchPrefix, fabric.WatchPrefix+"~", func(d fabric.Document) bool {
		if w := (watch{id: strings.Clone(d.Key), stamp: d.Stamp}); r.owns(d.Stamp.Origin) {
			err = loadRecord(d.Text, &w)
			all = append(all, w)
		}
		return err == nil
	})
	return all, cmp.Or(scanErr, err)
}

// isStable reports whether all writes that are concurrent with those of a watch have arrived.
func (w *watch) isStable(f *fabric.Fabric) bool {
	_, members := f.Membership()
	m, known := members.ByOrigin(w.stamp.Origin)
	stable := f.Core().Stable()
	return !known || stable.Covers(w.stamp) || m.State == member.Closed && stable.Covers(m.Closed)
}

// RestoreLostWrites repeats the writes that have lost to this location's migrations in a scope. watching says that more may arrive.
// handled saves later calls the work on the same conflict records.
func (r *Runner) RestoreLostWrites(ctx context.Context, handled map[string]bool) (watching bool, err error) {
	watches, err := r.ownWatches()
	if err != nil || len(watches) == 0 {
		clear(handled)
		return false, err
	}
	isOver := !slices.ContainsFunc(watches, func(w watch) bool { return !w.isStable(r.Fabric) })
	s := &restoration{Runner: r, rows: map[rowID]*contestedRow{}, authors: map[clock.Stamp]author{}}
	if err = s.collect(watches, handled); err == nil && len(s.rows) > 0 {
		err = s.restoreAll(ctx, handled)
	}
	if err != nil || !isOver || s.awaitsGap {
		return true, err
	}
	return true, r.transact(ctx, func(tx Tx) error {
		for _, w := range watches {
			d, found, err := tx.Storage().View().Get(fabric.LateWritesCollection, w.id)
			if found && err == nil && d.Stamp == w.stamp {
				_, err = tx.Storage().Write(fabric.Write{Op: fabric.Remove, Collection: fabric.LateWritesCollection, Key: w.id})
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

type rowID struct {
	collection schema.Identity
	key        string
}

// contestedRow is a row with conflicts that this location's entries have won.
type contestedRow struct {
	lost map[clock.Stamp][]fabric.ConflictRecord // by the stamp of the lost write
	// clients has the writes of applications, and repairs those of catch-ups and restorations, which account for earlier losses.
	clients, repairs writes
}

// author says who has written an entry.
type author struct {
	fabric.Authorship
	known   bool // the log has the entry, and it concerns a contested row
	watched bool // it is a migration's or a restoration's
}

// restoration is one call of RestoreLostWrites.
type restoration struct {
	*Runner
	log       history // only reads the logs
	rows      map[rowID]*contestedRow
	authors   map[clock.Stamp]author // of both sides of the conflicts
	awaitsGap bool
}

// collect reads the conflict records. It leaves out the writes of an open gap, which their own location restores.
func (s *restoration) collect(watches []watch, handled map[string]bool) error {
	gaps := map[string][]gap{}
	return eachConflict(s.Fabric, "", func(c fabric.ConflictRecord) (err error) {
		isWatched := slices.ContainsFunc(watches, func(w watch) bool { return w.stamp.Origin == c.Kept.Stamp.Origin && w.Since < c.Kept.Stamp.Time })
		coll, exists := s.Fabric.Collection(c.Collection)
		if !isWatched || handled[c.Position] || !exists || reserved.Hidden(c.Collection) {
			return nil
		}
		if _, known := gaps[coll.Name]; !known {
			v := s.Fabric.View()
			gaps[coll.Name], err = openGaps(v, coll, s.Fabric.Scope.Region)
			err = cmp.Or(err, v.Close())
		}
		if slices.ContainsFunc(gaps[coll.Name], func(g gap) bool { return g.Origin == c.Lost.Stamp.Origin && g.From < c.Lost.Stamp.Time }) {
			s.awaitsGap = true
			return err
		}
		if from := c.Lost.Stamp.Time - 1; len(s.rows) == 0 || from < s.log.From {
			s.log.From = from
		}
		id := rowID{coll.Identity(), c.Key}
		row := cmp.Or(s.rows[id], &contestedRow{lost: map[clock.Stamp][]fabric.ConflictRecord{}})
		s.rows[id], row.lost[c.Lost.Stamp] = row, append(row.lost[c.Lost.Stamp], c)
		s.authors[c.Kept.Stamp], s.authors[c.Lost.Stamp] = author{}, author{}
		return err
	})
}

// advance reads the entries that a view has, and that no earlier call has read.
func (s *restoration) advance(v *fabric.View) error {
	_, members := s.Fabric.Membership()
	for _, m := range members.Members() {
		if err := s.log.readLog(s.Fabric, m.Origin, logEnd(v, members, m.Origin), s.note); err != nil {
			return err
		}
	}
	return nil
}

func (s *restoration) note(stamp clock.Stamp, changes []codec.Change) {
	by, hasMarkers := author{Authorship: fabric.AuthorshipOf(changes), known: true}, false
	by.watched = by.Writer != schema.ActiveVersion
	for i := range changes {
		if ch := &changes[i]; ch.Collection == fabric.LateWritesCollection {
			isWatch := strings.HasPrefix(ch.Key, fabric.WatchPrefix)
			by.watched, hasMarkers = by.watched || isWatch, hasMarkers || !isWatch
		}
	}
	for i := range changes {
		ch := &changes[i]
		row := s.rows[rowID{schema.Identity{Name: ch.Collection, Generation: ch.Generation}, ch.Key}]
		if row == nil || ch.Kind != codec.Document {
			continue
		}
		if _, isSide := s.authors[stamp]; isSide {
			s.authors[stamp] = by
		}
		if !by.watched {
			row.clients.add(ch.Ops, stamp, false)
		} else if hasMarkers || by.Writer != schema.NewVersion {
			row.repairs.add(ch.Ops, stamp, false)
		}
	}
}

// due returns those conflicts of one lost write that a migration or restoration has won, and that no later write has made obsolete.
func (s *restoration) due(row *contestedRow, stamp clock.Stamp) []fabric.ConflictRecord {
	return slices.DeleteFunc(slices.Clone(row.lost[stamp]), func(c fabric.ConflictRecord) bool {
		kept, lost := s.authors[c.Kept.Stamp], s.authors[stamp]
		path, err := value.ParsePath(c.Path)
		client, _ := row.clients.last(path)
		isRepaired := slices.ContainsFunc(row.repairs, func(w write) bool {
			return c.Kept.Stamp.Less(w.stamp) && (path.HasPrefix(w.Path) || len(path) > 0 && w.Path.HasPrefix(path))
		})
		switch {
		case err != nil || !kept.watched || !lost.known || stamp.Less(client.stamp) || isRepaired:
			return true
		case len(path) == 0 && c.Lost.Present: // the migration has removed the row, as it would have after the write
			return true
		case lost.Writer != schema.ActiveVersion:
			return lost.Writer != schema.LateMigration || kept.Writer != schema.LateMigration
		}
		return lost.watched && kept.Writer == schema.ActiveVersion // two restorations would take turns for ever
	})
}

func (s *restoration) restoreAll(ctx context.Context, handled map[string]bool) error {
	v := s.Fabric.View()
	if err := cmp.Or(s.advance(v), v.Close()); err != nil {
		return err
	}
	byName := func(a, b rowID) int {
		return cmp.Or(cmp.Compare(a.collection.Name, b.collection.Name), cmp.Compare(a.key, b.key))
	}
	for _, id := range slices.SortedFunc(maps.Keys(s.rows), byName) {
		row := s.rows[id]
		for _, stamp := range slices.SortedFunc(maps.Keys(row.lost), clock.Stamp.Compare) {
			if len(s.due(row, stamp)) > 0 {
				if err := s.restore(ctx, id, stamp); err != nil {
					return err
				}
			}
			for _, c := range row.lost[stamp] {
				handled[c.Position] = true
			}
		}
	}
	return nil
}

// restore repeats one write to one row, or reports why it does not.
func (s *restoration) restore(ctx context.Context, id rowID, stamp clock.Stamp) error {
	lost := s.authors[stamp]
	step := func(do func(*fabric.Tx, *fabric.Collection, value.Value, []fabric.ConflictRecord) error) error {
		return s.transact(ctx, func(tx Tx) error {
			t := tx.Storage()
			t.WriteAs(schema.Replay, schema.Author{Level: lost.Level, Repeats: true})
			coll, exists := s.Fabric.Schema().Identified(id.collection)
			if !exists {
				return nil
			}
			doc, found, err := readRow(t, coll.Name, id.key)
			err = cmp.Or(err, s.advance(t.View()))
			if due := s.due(s.rows[id], stamp); err == nil && found && len(due) > 0 {
				return do(t, coll, doc, due)
			}
			return err
		})
	}
	report := func(reason string) error {
		return step(func(t *fabric.Tx, coll *fabric.Collection, _ value.Value, _ []fabric.ConflictRecord) error {
			return s.reportRow(t, coll, id.key, reason)
		})
	}
	if lost.Writer == schema.LateMigration {
		return report(migratedTwice)
	}
	err := step(func(t *fabric.Tx, coll *fabric.Collection, doc value.Value, due []fabric.ConflictRecord) error {
		for _, c := range due {
			path, _ := value.ParsePath(c.Path) // due has checked it
			if doc = withField(doc, path, c.Lost.Value, c.Lost.Present); len(path) == 0 {
				_, err := t.Write(fabric.Write{Op: fabric.Remove, Collection: coll.Name, Key: id.key})
				return err
			}
		}
		_, err := t.Write(fabric.NewWrite(fabric.Replace, coll.Name, id.key, doc))
		if kept := s.authors[due[0].Kept.Stamp]; err == nil && kept.Writer == schema.LateMigration && lost.Level >= kept.Level {
			err = s.reportRow(t, coll, id.key, overwritten) // as if the write had come before the migration
		}
		return err
	})
	if err == nil || ctx.Err() != nil || isRepeatable(err) {
		return err
	}
	return report(notRestored)
}
