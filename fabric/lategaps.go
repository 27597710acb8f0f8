package fabric

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// A location that is away during a migration knows of no transition, and writes no markers. Package migration makes them from its log
// when it is back. This file gives log entries the level of their writer, and keeps the logs until then.

// GapPrefix begins the keys of the documents in LateWritesCollection that stand for writes without markers.
const GapPrefix = "gap:"

// WatchPrefix begins the keys of those that stand for migrations' writes, to which concurrent ones may have lost.
const WatchPrefix = "watch:"

// SweptKey is the key of the document that ends a schema.Deferral.
func (l LateWrites) SweptKey(level int) string { return fmt.Sprintf("swept:%s%d", l.Prefix(), level) }

// Authorship is what a log entry says of the transaction that has written migrated collections. The zero value takes no space.
type Authorship struct {
	Writer schema.Writer // NewVersion, LateMigration, or ActiveVersion for all others
	Level  int
}

// noteAuthorship adds a mark with the Authorship to the entry, once.
func (p *Prepared) noteAuthorship(in *schema.Collection) {
	isMigration := p.writer == schema.NewVersion || p.writer == schema.LateMigration
	if p.hasAuthorship || in.Local || !in.Versions.Migrated && (!isMigration || in.Name != LateWritesCollection) {
		return
	}
	a := Authorship{Level: in.Versions.LevelOf(p.writer, p.author)}
	if isMigration {
		a.Writer = p.writer
	}
	if p.hasAuthorship = a != (Authorship{}); p.hasAuthorship {
		p.Body = codec.AppendChange(p.Body, codec.Change{Kind: codec.Mark, Data: binary.AppendUvarint([]byte{byte(a.Writer)}, uint64(a.Level))})
	}
}

// AuthorshipOf reads the mark of noteAuthorship.
func AuthorshipOf(changes []codec.Change) Authorship {
	for i := range changes {
		if ch := &changes[i]; ch.Kind == codec.Mark && ch.Collection == "" && len(ch.Data) > 1 {
			level, _ := binary.Uvarint(ch.Data[1:])
			return Authorship{schema.Writer(ch.Data[0]), int(level)}
		}
	}
	return Authorship{}
}

// logsHaveLateWrites reports whether markers have yet to be made from the logs, or lost writes to be restored. It belongs to the
// sequencing side. Nobody closes the gaps of a dropped collection, so they do not count.
func logsHaveLateWrites(c *Core) (bool, error) {
	markers, exists := c.schema.Collection(LateWritesCollection)
	for _, coll := range c.schema.All() {
		for _, d := range coll.Versions.Deferred {
			if f := c.promises.fabric; f == nil || d.Region != f.Scope.Region {
				continue
			}
			if !exists {
				return true, nil
			}
			if _, swept, err := c.db.Get(c.keys.Document(nil, markers.Number, LateWrites{coll}.SweptKey(d.Level))); !swept || err != nil {
				return true, err
			}
		}
		if !exists || !coll.Versions.Migrated {
			continue
		}
		if found, err := hasLateRecord(c, GapPrefix+LateWrites{coll}.Prefix()); found || err != nil {
			return found, err
		}
	}
	return hasLateRecord(c, WatchPrefix)
}

// hasLateRecord reports whether the key of a document in LateWritesCollection has a prefix. It belongs to the sequencing side.
func hasLateRecord(c *Core, prefix string) (bool, error) {
	markers, exists := c.schema.Collection(LateWritesCollection)
	if !exists {
		return false, nil
	}
	from, found := c.keys.Document(nil, markers.Number, prefix), errors.New("found")
	err := each(c.db, from, layout.End(from), func(_, record []byte) error {
		if codec.RecordHidden(record) {
			return nil
		}
		return found
	})
	if errors.Is(err, found) {
		return true, nil
	}
	return false, err
}

// refusal says why an unsent transaction is not committed again, or is empty.
func (a Authorship) refusal() string {
	if a.Writer == schema.NewVersion {
		return "it belongs to a migration or to seed data, which the next apply repeats"
	}
	return ""
}

// earlierAuthor returns the version of an unsent transaction if its rows need migrations that have run since, or nil.
func (t *unsentTransaction) earlierAuthor(s *schema.Schema) *schema.Author {
	for _, d := range t.docs {
		c, ok := s.Identified(schema.Identity{Name: d.collection, Generation: d.generation})
		if ok && c.Versions.Migrated && max(t.level, c.Versions.Base) < c.Versions.Level {
			return &schema.Author{Level: t.level}
		}
	}
	return nil
}

// recommitPauseMs is how long after its last transaction a Recommit counts as running.
const recommitPauseMs = 2000

// IsRecommitting reports whether a Recommit may be about to change a late row again, which it could not after a migration.
func (l LateWrites) IsRecommitting(f *Fabric) bool {
	return f.pipeline.wall()-f.pipeline.recommittedMs.Load() < recommitPauseMs
}
