package mqttstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/parking"
)

// An MQTT session reads a stream in order, but may meet a message that is not due for another hour. To read on, the session parks it: it
// stores a copy, sorted by due time. When that time comes, it recalls the message, that is, reads and deletes the copy.
//
// A session has one ordered key-value table for each stream with parked messages, and one record that lists these tables. A cell is a table
// entry. stamp is the commit timestamp of the transaction that published the message, and index is the message's position in it.
//
//	cell   = due u64 | stamp | index u32 -> the copy of a message
//	record = version | (stream | messages | bytes | key of the first cell)...
const parkedVersion = 1

// maxChangedBytes limits the bytes that a session parks or recalls between two commits.
const maxChangedBytes = 1 << 20

// Parked holds a session's parked messages. Its changes are committed with the session's next delivery checkpoint (Progress), so the caller
// must store a Progress between two calls of UnparkDue for the same stream.
type Parked struct {
	tables       map[string]tableSummary // as stored, by Stream.ID
	changes      map[string]*tableChange // by Stream.ID
	changedBytes int
}

// tableSummary describes the stored table of one stream.
type tableSummary struct {
	messages, bytes int64
	first           string // scans begin at this key, after the tombstones of earlier cells
}

// tableChange holds the uncommitted changes to the table of one stream.
type tableChange struct {
	stream Stream
	cells  []state.Cell // a nil value deletes
	drop   bool
}

func parkedTable(coll *fabric.Collection, session string) fabric.TableID {
	return fabric.CollectionTable(coll, parkedPrefix+session)
}

// dueBytes and indexBytes are the sizes of the due time that begins a cell's key, and of the message index that ends it.
const dueBytes, indexBytes = 8, 4

func dueKey(due int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(due)) }
func dueOf(key []byte) int64  { return int64(binary.BigEndian.Uint64(key)) }

func (p *Parked) pendingChange(s *Stream) *tableChange {
	if p.changes == nil {
		p.changes = map[string]*tableChange{}
	}
	if p.changes[s.ID] == nil {
		p.changes[s.ID] = &tableChange{stream: *s}
	}
	return p.changes[s.ID]
}

// Full reports whether the changes have to be committed before further ones are made.
func (p *Parked) Full() bool { return p.changedBytes >= maxChangedBytes }

// NextDue returns when the first stored message of a stream is due, in Unix milliseconds.
func (p *Parked) NextDue(streamID string) (at int64, found bool) {
	table, found := p.tables[streamID]
	if !found {
		return 0, false
	}
	return dueOf([]byte(table.first)), true
}

// Add parks a message that has a due time. It returns false if the table may not grow.
func (p *Parked) Add(s *Stream, m *Message) bool {
	if !s.log.Core.Streams().Tables().MayGrow(p.tables[s.ID].bytes) {
		return false
	}
	c := p.pendingChange(s)
	c.cells = append(c.cells, encodeCell(m))
	p.changedBytes += m.Size() + len(m.Key)
	return true
}

// readParked calls read with the session's table of a stream.
func (n *Session) readParked(s *Stream, read func(fabric.TableID, *parking.View) error) error {
	v, coll, err := s.log.Open()
	if err != nil {
		return err
	}
	defer closeView(v)
	id := parkedTable(coll, n.name)
	view, err := stream.ParkedTable{Log: s.log, ID: id}.OpenForWrite(v, coll)
	if err != nil {
		return err
	}
	err = read(id, view)
	return errors.Join(err, view.Table.Err())
}

// UnparkDue removes parked messages of a stream that are due and visits them, until visit returns false. It does not visit those that have
// expired, or were truncated or erased.
func (n *Session) UnparkDue(s *Stream, nowMs int64, visit func(*Message) bool) error {
	p := &n.Parked
	c := p.pendingChange(s)
	err := n.readParked(s, func(_ fabric.TableID, v *parking.View) (err error) {
		v.Table.Scan([]byte(p.tables[s.ID].first), dueKey(nowMs+1), func(key, data []byte) bool {
			var m delivery.Message
			if m, err = decodeCell(key, data); err != nil {
				return false
			}
			var erased bool
			if erased, err = v.IsErased(data); err != nil {
				return false
			}
			c.cells, p.changedBytes = append(c.cells, state.Cell{Key: bytes.Clone(key)}), p.changedBytes+messageOverhead+len(data)
			if erased || m.Stamp.Less(v.Truncated) || v.RetentionMs > 0 && nowMs-m.Due > v.RetentionMs && !fabric.InDelayedGrace(m.Stamp, m.Due, nowMs) {
				return !p.Full()
			}
			recalled := s.unparkedMessage(&m, nowMs)
			return visit(&recalled) && !p.Full()
		})
		return err
	})
	if errors.Is(err, ErrGone) {
		return nil
	}
	return translate(err)
}

// maxCountedParked limits the messages that countParked reads. Further ones count even if they were truncated.
const maxCountedParked = 100_000

// countParked returns the number of parked messages of a stream. Truncated ones stay in the table until they are due, and do not count.
func (n *Session) countParked(s *Stream) (int64, error) {
	table, found := n.Parked.tables[s.ID]
	if !found {
		return 0, nil
	}
	v, coll, err := s.log.Open()
	if err != nil {
		return 0, err
	}
	defer closeView(v)
	streams := s.log.Core.Streams()
	truncated, err := streams.LastTruncation(v, coll)
	if err != nil || truncated.IsZero() {
		return table.messages, err
	}
	read := 0
	err = streams.Tables().Reader(v, parkedTable(coll, n.name)).Scan([]byte(table.first), nil, false, func(key, _ []byte) bool {
		r := codec.NewReader("key of a parked message", key)
		if r.Fixed(dueBytes); r.Stamp().Less(truncated) {
			table.messages--
		}
		read++
		return read < maxCountedParked
	})
	return max(table.messages, 0), err
}

func encodeCell(m *Message) state.Cell {
	content := delivery.Message{Key: m.Key, Properties: m.properties, Payload: m.Payload, Tag: m.Tag}
	return state.Cell{Key: binary.BigEndian.AppendUint32(codec.AppendStamp(dueKey(m.Due), m.stamp), m.id.Index), Value: content.EncodeCopy()}
}

func decodeCell(key, data []byte) (delivery.Message, error) {
	m, err := delivery.DecodeCopy(bytes.Clone(data))
	r := codec.NewReader("key of a parked message", key)
	if due, stamp, index := r.Fixed(dueBytes), r.Stamp(), r.Fixed(indexBytes); r.Err() == nil {
		m.Due, m.Stamp, m.ID.Index = dueOf(due), stamp, binary.BigEndian.Uint32(index)
	}
	return m, errors.Join(err, r.Done())
}

// unparkedMessage converts a parked message so that a session can reload it by its Ref. The Ref points at the original in the
// stream, or embeds the content if the original has outlived the retention period.
func (s *Stream) unparkedMessage(m *delivery.Message, nowMs int64) Message {
	out := s.message(m)
	coll, ok := s.log.Fabric.FindStream(s.Name)
	if ok && coll.Stream != nil && nowMs-m.Stamp.Time.Millis() < coll.Stream.EffectiveRetention().Milliseconds() {
		if id, err := s.log.Locate(stream.MessageID(m)); err == nil {
			out.id = id
			return out
		}
	}
	out.id.Number, out.numbering, out.copy = 0, 0, string(m.EncodeCopy()) // equal to the Ref that a later connection decodes
	return out
}

// stageParked adds the pending changes to w, and drops the tables of streams without a cursor. It returns the state after the commit.
func (n *Session) stageParked(w *writeBatch, cursors []Cursor) (Parked, error) {
	p := &n.Parked
	if len(p.tables)+len(p.changes) == 0 {
		return Parked{}, nil
	}
	tables := map[string]tableSummary{}
	for i := range cursors {
		id := cursors[i].Stream
		table, c := p.tables[id], p.changes[id]
		if c != nil && c.drop {
			continue
		}
		if c != nil {
			err := n.readParked(&c.stream, func(id fabric.TableID, v *parking.View) error {
				if table.apply(v.Table, c.cells); table.first != "" {
					w.cells = append(w.cells, fabric.CellsWrite{Table: id, Changes: v.Table.Changes()})
				}
				return nil
			})
			if errors.Is(err, ErrGone) {
				continue
			}
			if err != nil {
				return Parked{}, translate(err)
			}
		}
		if table.first != "" {
			tables[id] = table
		}
	}
	n.setParkedTables(w, tables)
	return Parked{tables: tables}, nil
}

// apply changes the cells of a table and its summary. first becomes empty if no cell is left.
func (s *tableSummary) apply(table *state.Table, cells []state.Cell) {
	for _, cell := range cells {
		// The session may read and park a message twice after this location's data was replaced by a copy from another location.
		if _, found := table.Get(cell.Key); found {
			s.messages--
		}
		if cell.Value == nil {
			table.Delete(cell.Key)
			continue
		}
		table.Put(cell.Key, cell.Value)
		s.messages, s.first = s.messages+1, min(s.first, string(cell.Key))
	}
	from := []byte(s.first)
	s.bytes, s.first = table.Bytes(), ""
	table.Scan(from, nil, func(key, _ []byte) bool { s.first = string(key); return false })
}

// setParkedTables stores a list of tables, and drops the session's other tables.
func (n *Session) setParkedTables(w *writeBatch, tables map[string]tableSummary) {
	for id := range n.Parked.tables {
		if _, kept := tables[id]; kept {
			continue
		}
		s, exists := n.store.StreamByID(id) // dropping a stream also drops its tables
		if coll, ok := n.store.fabric.FindStream(s.Name); exists && ok {
			w.cells = append(w.cells, fabric.CellsWrite{Table: parkedTable(coll, n.name), Drop: true})
		}
	}
	if !maps.Equal(tables, n.Parked.tables) {
		w.put(parkedPrefix+n.name, encodeParked(tables))
	}
}

// encodeParked returns nil if there is no table.
func encodeParked(tables map[string]tableSummary) []byte {
	if len(tables) == 0 {
		return nil
	}
	data := []byte{parkedVersion}
	for _, id := range slices.Sorted(maps.Keys(tables)) {
		table := tables[id]
		data = codec.AppendVarint(codec.AppendVarint(codec.AppendBytes(data, id), table.messages), table.bytes)
		data = codec.AppendBytes(data, table.first)
	}
	return data
}

func decodeParked(data []byte) (map[string]tableSummary, error) {
	tables, r := map[string]tableSummary{}, codec.NewReader("parked messages of an MQTT session", data)
	if r.Byte() != parkedVersion {
		r.FailNewer("unknown version")
	}
	for r.Len() > 0 && r.Err() == nil {
		id := r.String()
		tables[id] = tableSummary{r.Varint(), r.Varint(), r.String()}
		if len(tables[id].first) < dueBytes {
			r.Fail("the key is too short")
		}
	}
	return tables, r.Err()
}
