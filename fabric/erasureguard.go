package fabric

import (
	"bytes"
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Once a person's data has been erased, a late write must not bring it back. The keys of the person's documents and messages share
// a prefix, which identifies the person (the data subject, as in the GDPR). An erasure, or a move to another geo-partition (region),
// leaves a status record under the hash of that prefix, the record key. This file reads those records and filters writes by them.

// subjectRecords reads the status records. It remembers its first read error, which failure returns.
type subjectRecords struct {
	core     *Core
	reader   kv.Reader
	schema   *schema.Schema
	prepared *Prepared // the commit that depends on the records, if any
	err      error
}

func (p *Prepared) subjectRecords(c *Core) *subjectRecords {
	return &subjectRecords{core: c, reader: c.db, schema: p.schema, prepared: p}
}

func (r *subjectRecords) get(recordKey string) []byte {
	coll, ok := r.schema.Collection(SubjectsCollection)
	if !ok {
		return nil
	}
	key := r.core.keys.Document(nil, coll.Number, recordKey)
	var record []byte
	var err error
	if p := r.prepared; p != nil {
		p.Reads = append(p.Reads, guard(key)) // a concurrent change of the record is then a conflict
		record, err = r.core.get(p, key)
	} else {
		record, _, err = r.reader.Get(key)
	}
	r.err = cmp.Or(r.err, err)
	return record
}

// state returns SubjectMoving, SubjectMoved or SubjectErased, or "" if the subject's data may be used.
func (r *subjectRecords) state(recordKey string) Code {
	if refusal := subjectRefusal(r.get(recordKey)); refusal != nil {
		return refusal.Code
	}
	return ""
}

// stateOfKey is state for the key of a document or message. It returns "" if the key belongs to no subject of this region.
func (r *subjectRecords) stateOfKey(key string) Code {
	if subject, ok := subjectIn(r.core.region, key); ok {
		return r.state(region.RecordKey(subject))
	}
	return ""
}

func (r *subjectRecords) isErasedKey(key string) bool { return r.stateOfKey(key) == SubjectErased }

func isErasedOrMoved(state Code) bool { return state == SubjectErased || state == SubjectMoved }

// lastChange returns when the newest of the given records was written.
func (r *subjectRecords) lastChange(recordKeys []string) (last clock.Time) {
	for _, key := range recordKeys {
		if record := r.get(key); record != nil {
			stamp, _ := codec.RecordRev(record)
			last = max(last, stamp.Time)
		}
	}
	return last
}

func (r *subjectRecords) failure() *Error {
	if r.err == nil {
		return nil
	}
	return failure(Failed, "reading the record of a data subject failed").from(r.err)
}

// A stream's subscription can hold a message in memory while the person is erased. It may later write the message to a dead-letter
// stream, or "park" it: store a copy of a delayed or failed message in a key-value table, for later delivery. Refusing that commit
// would stop the subscription, so the message is left out of the commit instead.

// SubjectsProperty lists, one on each line, the data subjects whose values a derived message holds. An erasure finds the message by it.
// A line can also be a condition (erasureshared.go).
const SubjectsProperty = "selvedge-subjects"

// firedTimerKey matches the id of a timer (function.SetTimer) and its data subject.
var firedTimerKey = regexp.MustCompile(`^\d{14}-[0-9a-f]{16}\S* (.+)`)

// DerivedSubjects returns the data subjects of a message whose key begins with none, such as a fired timer or a queued request.
func DerivedSubjects(key, properties []byte) []string {
	if _, named := region.SubjectOf(string(key)); named {
		return nil
	}
	if match := firedTimerKey.FindSubmatch(key); match != nil {
		return []string{string(match[1])}
	}
	return ListedSubjects(properties)
}

// anySubject reports whether the key of a message or one of its DerivedSubjects matches.
func anySubject(m *codec.Message, matches func(key string) bool) bool {
	return matches(string(m.Key)) || slices.ContainsFunc(DerivedSubjects(m.Key, m.Properties), matches)
}

// withoutErased returns a valid batch without the messages of erased subjects, and how many are left.
func (r *subjectRecords) withoutErased(batch []byte) ([]byte, int, *Error) {
	batch, kept := withoutMessages(batch, func(m *codec.Message) bool { return r.isOfErased(m, true) })
	return batch, kept, r.failure()
}

// withoutMessages returns a batch without the messages that match, and how many are left. A batch packs per-message metadata
// (tags, see messages.TagFormat) into its Producer.Name field, so that field is rebuilt for the remaining messages.
func withoutMessages(batch []byte, drop func(*codec.Message) bool) ([]byte, int) {
	var body, tags []byte
	reader, m, kept := codec.ReadMessages(batch), codec.Message{}, 0
	all := reader.Unread
	originals, keptOriginals := messages.ReadOriginals(reader.Producer.Name, all), messages.Originals(nil)
	for i := 0; reader.Next(&m); i++ {
		if !drop(&m) {
			body = codec.AppendMessage(body, &m)
			tags = messages.AppendTags(tags, kept, messages.SliceTags(reader.Producer.Name, i, 1))
			if kept++; originals != nil {
				keptOriginals = append(keptOriginals, originals[i])
			}
		}
	}
	if kept < all {
		batch = messages.WithOriginals(append(codec.AppendMessagesHead(nil, codec.Producer{Name: string(tags)}, kept), body...), keptOriginals)
	}
	return batch, kept
}

// withoutErasedCopies filters a write to a table of parked messages: it drops the cells (key-value pairs) that hold messages of erased subjects.
func (r *subjectRecords) withoutErasedCopies(w CellsWrite) (*CellsWrite, *Error) {
	w.Changes.Cells = slices.DeleteFunc(slices.Clone(w.Changes.Cells), func(cell state.Cell) bool {
		if !bytes.HasPrefix(cell.Key, w.Table.copyPrefix()) {
			return false
		}
		return r.isErasedCopy(w.Table, cell.Value)
	})
	return &w, r.failure()
}

func (r *subjectRecords) isErasedCopy(table TableID, data []byte) bool {
	m := parkedMessage(data)
	return r.isOfErased(&m, true) && (r.isOfErased(&m, false) || !table.readsShardedStream(r.schema)) // the search of the schema is rare
}

// IsErasedCopy reports whether a parked message in a local table is that of an erased subject. A location that has missed the erasure
// keeps such tables when it rejoins, and serves before it has purged them.
func (v *View) IsErasedCopy(table TableID, data []byte) (bool, error) {
	if v.core.region == "" || table.isReplicated() {
		return false, nil
	}
	records := subjectRecords{core: v.core, reader: v.reader, schema: v.state.schema}
	erased := records.isErasedCopy(table, data)
	return erased, records.err
}

// The prefixes by which an erasure finds parked messages. Each copy is encoded as a batch of one message. Deleting it is safe:
// a subscription treats a message whose copy is missing as handled.
const (
	ParkedTablePrefix  = "parked/" // begins the name of the table for one partition of a subscription
	ParkedCopyCells    = 'm'       // begins the key of a copy in a subscription's table
	SessionTablePrefix = "mqtt/d"  // begins the name of an MQTT session's table, which holds only copies
)

// parksMessages reports whether a table can hold parked messages. A table's owner is the object with which it is deleted.
func (id TableID) parksMessages() bool {
	return id.owner.kind == ownedByPosition || // an unreplicated subscription parks them in the table of its read position
		id.owner.kind == ownedBySubscription && strings.HasPrefix(id.Name, ParkedTablePrefix) ||
		id.owner.kind == ownedByCollection && strings.HasPrefix(id.Name, SessionTablePrefix)
}

// readsStream reports whether a table that parks messages has those of a stream.
func (id TableID) readsStream(stream *Collection) bool {
	return id.owner.key == stream.Identity().Text() || strings.HasPrefix(id.owner.key, SubscriptionKey(stream, ""))
}

// copyPrefix returns the key prefix of the message copies in a table that parks messages.
func (id TableID) copyPrefix() []byte {
	if id.owner.kind == ownedByCollection { // an MQTT session
		return nil
	}
	return []byte{ParkedCopyCells}
}

func parkedMessage(cell []byte) (m codec.Message) {
	r := codec.ReadMessages(cell)
	r.Next(&m)
	return m
}
