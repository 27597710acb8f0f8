package fabric

import (
	"bytes"
	"cmp"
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

// subjectRecords reads the records that mark data subjects (persons) as moving, moved or erased, and remembers its first error.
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

// state returns the code with which requests for a subject fail, or "".
func (r *subjectRecords) state(recordKey string) Code {
	if refusal := subjectRefusal(r.get(recordKey)); refusal != nil {
		return refusal.Code
	}
	return ""
}

func (r *subjectRecords) stateOfKey(key string) Code {
	if subject, ok := subjectIn(r.core.region, key); ok {
		return r.state(region.RecordKey(subject))
	}
	return ""
}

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

// A subscription can hold a message in memory while its subject is erased. It may later commit the message as a dead letter, or
// park a copy for redelivery. Refusing that commit would stop the subscription, so the message is left out of the commit instead.

// withoutErased returns a valid batch without the messages of erased subjects, and how many are left.
func (r *subjectRecords) withoutErased(batch []byte) ([]byte, int, *Error) {
	batch, kept := withoutMessages(batch, func(key string) bool { return r.stateOfKey(key) == SubjectErased })
	return batch, kept, r.failure()
}

// withoutMessages returns a batch without the messages whose keys match, and how many are left. The others keep their tags,
// the per-message metadata that a batch stores as the name of its producer (messages.TagFormat).
func withoutMessages(batch []byte, drop func(key string) bool) ([]byte, int) {
	var body, tags []byte
	reader, m, kept := codec.ReadMessages(batch), codec.Message{}, 0
	all := reader.Messages
	for i := 0; reader.Next(&m); i++ {
		if !drop(string(m.Key)) {
			body, tags = codec.AppendMessage(body, &m), messages.AppendTags(tags, kept, messages.SliceTags(reader.Producer.Name, i, 1))
			kept++
		}
	}
	if kept < all {
		batch = append(codec.AppendMessagesHead(nil, codec.Producer{Name: string(tags)}, kept), body...)
	}
	return batch, kept
}

// withoutErasedCopies filters a write to a table of parked messages: it drops the cells (key-value pairs) that hold messages of erased subjects.
func (r *subjectRecords) withoutErasedCopies(w CellsWrite) (*CellsWrite, *Error) {
	w.Changes.Cells = slices.DeleteFunc(slices.Clone(w.Changes.Cells), func(cell state.Cell) bool {
		return bytes.HasPrefix(cell.Key, w.Table.copyPrefix()) && r.stateOfKey(string(parkedMessage(cell.Value).Key)) == SubjectErased
	})
	return &w, r.failure()
}

// The names by which an erasure finds parked messages: delayed or failed ones, of which a state table holds a copy for later delivery.
// A subscription treats a message whose copy is missing as handled.
const (
	ParkedTablePrefix  = "parked/" // begins the name of a partition's table; a local subscription uses its PositionTable
	ParkedCopyCells    = 'm'       // begins the key of a cell that holds a batch of one message
	SessionTablePrefix = "mqtt/d"  // begins the name of an MQTT session's CollectionTable, in which every cell holds such a batch
)

func (id TableID) parksMessages() bool {
	return id.owner.kind == ownedByPosition || id.owner.kind == ownedBySubscription && strings.HasPrefix(id.Name, ParkedTablePrefix) ||
		id.owner.kind == ownedByCollection && strings.HasPrefix(id.Name, SessionTablePrefix)
}

// copyPrefix returns the key prefix of the message copies in a table that parks messages.
func (id TableID) copyPrefix() []byte {
	if id.owner.kind == ownedByCollection {
		return nil
	}
	return []byte{ParkedCopyCells}
}

func parkedMessage(cell []byte) (m codec.Message) {
	r := codec.ReadMessages(cell)
	r.Next(&m)
	return m
}
