package fabric

import (
	"math"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// An event records a write as it was made, and no migration changes it. So it says which migrations its documents are known to have.

// MigratedProperty is the property of an event that has the schema.Versions.MigratedAt of its documents. An event without it may lack any migration.
const MigratedProperty = "selvedge-migrated"

// formOfEvents returns the MigratedProperty for the events of a collection, or 0 if a document before or after the transaction may be overdue.
func (p *Prepared) formOfEvents(c *Core, in *schema.Collection) int64 {
	switch at := in.Versions.MigratedAt; {
	case at == 0 || p.writer == schema.NewVersion: // the switch that follows a migration makes its events old
		return at
	case p.writer == schema.LateMigration || p.writer == schema.Replay || in.Versions.IsLateAction(p.writer, p.author):
		return 0
	}
	// The sequencing side must not wait for a snapshot, so this view has none, and may show any later group.
	v := &View{core: c, reader: c.db, state: c.state.Load(), number: math.MaxUint64, wallMs: p.wallMs}
	if o, err := v.Overdue(); err != nil || slices.Contains(o.Collections, in.Name) {
		return 0
	}
	return in.Versions.MigratedAt
}

// properties returns those of an event, or nil if it has none.
func (b *eventBatch) properties(depth int) []byte {
	text, all := depthProperties(depth), value.Object()
	if b.migratedAt == 0 {
		return text
	}
	if text != nil {
		all = value.Lazy(text)
	}
	return value.AppendJSON(nil, all.With(MigratedProperty, value.String(strconv.FormatInt(b.migratedAt, 10))))
}

// EventForm is the MigratedProperty that the active version expects of the messages of a stream. It is 0 if any will do.
type EventForm int64

// EventFormOf returns that of a stream, which may be missing.
func EventFormOf(s *schema.Schema, stream string) EventForm {
	if events, ok := s.FindStream(stream); ok && events.Publisher.Name != "" {
		if publisher, ok := s.Collection(events.Publisher.Name); ok {
			return EventForm(publisher.Versions.MigratedAt)
		}
	}
	return 0
}

// IsOld reports whether the documents of an event with these properties may lack a migration.
func (f EventForm) IsOld(properties []byte) bool {
	if f == 0 || properties == nil {
		return f != 0
	}
	text, _ := value.Lazy(properties).Get(MigratedProperty)
	at, _ := strconv.ParseInt(text.Str(), 10, 64) // 0 if it is absent
	return at < int64(f)
}
