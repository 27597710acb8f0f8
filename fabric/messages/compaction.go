package messages

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Compaction is one round of Kafka-style log compaction for a stream. Of each message key it keeps the message with the latest commit
// timestamp (stamp), and deletes the others and those without a key. The caller passes it each message once, in stream order.
// An empty message is a tombstone, which DeleteEmpty removes later.
//
// The messages of one transaction form a batch, and a Position is a batch's number and an index in that batch. A batch starts as one
// record (key-value pair) in the store, and compaction splits it into one record per surviving message.
//
// Three indexes under the prefix Log.LastMessages persist between rounds: l has the last message so far of each key, e lists the
// tombstones by age, and s has the keys of superseded messages that are spared. The columns are the index, its key and its value:
//
//	+---+-------------------+-------------------------------------------------------------+
//	| l | hash of key (16)  | number u64, index u32, stamp, 1 if the message is empty     |
//	| e | stamp, index u32  | hash of key: an empty message that is the last of its key   |
//	| s | hash of key (16)  | the index key of its spared message that expires last       |
//	+---+-------------------+-------------------------------------------------------------+
//
// Nothing is written until the caller commits the result of AddWrites. A round does not see concurrent writes.
type Compaction struct {
	Log    Log
	Reader kv.Reader
	// Since is a Unix time in milliseconds. Messages published before it are always deleted.
	Since int64
	// OnDelete is called for each deleted message, with its index in the batch.
	OnDelete func(b *Batch, index uint32, key []byte)
	// Spares, unless nil, selects the delayed messages that must not be deleted yet.
	Spares func(b *Batch, due int64) bool

	changed   map[string][]byte      // records by key, nil for deleted
	shrunk    map[uint64]clock.Stamp // batches that lost a record
	compacts  bool                   // Compact was called, so the spared messages are superseded ones
	KeptEmpty bool                   // an empty message is the last of its key
}

const (
	lastSpace     = 'l'
	emptySpace    = 'e'
	sparedKeys    = 's'
	roundMessages = 256 // approximate number of messages in one round
)

// lastMessage is the last message of a key.
type lastMessage struct {
	Position
	stamp clock.Stamp
	empty bool
}

func (a *lastMessage) less(b *lastMessage) bool {
	return a.stamp.Less(b.stamp) || a.stamp == b.stamp && a.Index < b.Index
}

func (c *Compaction) space(letter byte) []byte { return append(c.Log.key(lastMessages), letter) }

// LastMessages returns the key prefix of the compaction state.
func (l Log) LastMessages() []byte { return l.key(lastMessages) }

func (c *Compaction) emptyKey(m *lastMessage) []byte {
	return layout.Number(codec.AppendStamp(c.space(emptySpace), m.stamp), m.Index)
}

// Full reports whether the round has reached its size limit.
func (c *Compaction) Full() bool { return len(c.changed) >= 4*roundMessages }

// EachFrom visits the records from a position on, for compaction.
func (l Log) EachFrom(r kv.Reader, at Position, visit func(*Batch) bool) error {
	if at.Index == 0 {
		return l.each(r, l.batchKey(at.Number), visit)
	}
	return l.each(r, l.partKey(at), visit)
}

// Compact compacts a record. A long record is only split: split is then true, and the caller passes the parts in the next round.
func (c *Compaction) Compact(b *Batch) (split bool, err error) {
	c.compacts = true
	list := make([]codec.Message, 0, 1)
	r, m := codec.ReadMessages(b.Data), codec.Message{}
	for r.Next(&m) {
		list = append(list, m)
	}
	if r.Err() != nil {
		return false, fmt.Errorf("batch %d: %w: %w", b.Number, kv.ErrCorrupt, r.Err())
	}
	if len(list) > 2*roundMessages {
		c.delete(c.Log.keyOf(b))
		for i := 0; i < len(list); i += roundMessages {
			c.put(b, r.Producer.Name, uint32(i), list[i:min(i+roundMessages, len(list))])
		}
		return true, nil
	}
	kept, err := c.selectSurvivors(b, list)
	if err != nil {
		return false, err
	}
	if len(kept) == 0 {
		_, err := c.Expire(b)
		return false, err
	}
	if len(list) == 1 {
		return false, nil
	}
	c.delete(c.Log.keyOf(b))
	for i := range list {
		if _, survives := slices.BinarySearch(kept, i); survives {
			c.put(b, r.Producer.Name, uint32(i), list[i:i+1])
		} else if _, err := c.discard(b, r.Producer.Name, uint32(i), &list[i]); err != nil {
			return false, err
		}
	}
	return false, nil
}

// selectSurvivors returns the messages of a record that stay, and deletes those that they replace.
func (c *Compaction) selectSurvivors(b *Batch, list []codec.Message) (kept []int, err error) {
	latest := map[string]int{}
	for i := range list {
		latest[string(list[i].Key)] = i
	}
	for i := range list {
		m := &list[i]
		current := lastMessage{Position{b.Number, b.First + uint32(i)}, b.Stamp, isEmpty(m)}
		if len(m.Key) == 0 || latest[string(m.Key)] != i || b.Stamp.Time.Millis() < c.Since {
			continue
		}
		hash := hashOf(m.Key)
		previous, found, err := c.lastOf(hash)
		if err != nil {
			return nil, err
		}
		if found && current.less(&previous) {
			continue
		}
		if found && previous.Position != current.Position {
			if err := c.remove(&previous); err != nil {
				return nil, err
			}
		}
		c.setLast(hash, &current)
		kept = append(kept, i)
	}
	return kept, nil
}

// isEmpty reports whether a message removes its key.
func isEmpty(m *codec.Message) bool {
	return len(m.Payload) == 0 || m.JSON && string(bytes.TrimSpace(m.Payload)) == "null"
}

func hashOf(key []byte) []byte {
	sum := sha256.Sum256(key)
	return sum[:16]
}

// lastOf finds the last message of a key so far.
func (c *Compaction) lastOf(hash []byte) (m lastMessage, found bool, err error) {
	data, found, err := c.get(append(c.space(lastSpace), hash...))
	if err != nil || !found {
		return m, false, err
	}
	if len(data) != 12+codec.StampSize+1 { // number and index, stamp, empty flag
		return m, false, fmt.Errorf("last message of a key %x: %w", hash, kv.ErrCorrupt)
	}
	m.Position = Position{binary.BigEndian.Uint64(data), binary.BigEndian.Uint32(data[8:])}
	m.empty = data[len(data)-1] == 1
	m.stamp, err = codec.DecodeStamp(data[12 : 12+codec.StampSize])
	return m, true, err
}

// setLast stores m as the last message of the key with this hash.
func (c *Compaction) setLast(hash []byte, m *lastMessage) {
	data := codec.AppendStamp(layout.Number(layout.Long(nil, m.Number), m.Index), m.stamp)
	if m.empty {
		c.KeptEmpty = true
		c.set(c.emptyKey(m), hash)
		data = append(data, 1)
	} else {
		data = append(data, 0)
	}
	c.set(append(c.space(lastSpace), hash...), data)
}

// remove deletes a message that was the last of its key. It is alone in its record.
func (c *Compaction) remove(m *lastMessage) error {
	if m.empty {
		c.delete(c.emptyKey(m))
	}
	keys := [][]byte{c.Log.partKey(m.Position)}
	if m.Index == 0 {
		keys = append(keys, c.Log.batchKey(m.Number)) // a batch of one message was not divided
	}
	for _, key := range keys {
		b, found, err := c.record(key)
		if found {
			_, err = c.Expire(&b)
		}
		if found || err != nil {
			return err
		}
	}
	return nil // a truncation removed it
}

// DeleteEmpty deletes a bounded number of empty messages that are the last of their keys and are stamped up to until. more reports that
// others may remain.
func (c *Compaction) DeleteEmpty(until clock.Time) (more bool, err error) {
	space := c.space(emptySpace)
	it, err := c.Reader.Scan(space, codec.AppendTime(bytes.Clone(space), until.Next()))
	if err != nil {
		return false, err
	}
	defer func() { _ = it.Close() }()
	for n := 0; it.Next(); n++ {
		if n == roundMessages {
			return true, nil
		}
		hash := bytes.Clone(it.Value())
		m, found, err := c.lastOf(hash)
		if err != nil {
			return false, err
		}
		if !found || !m.empty {
			return false, fmt.Errorf("empty message %x: %w", it.Key(), kv.ErrCorrupt)
		}
		_, hidesSpared, err := c.get(append(c.space(sparedKeys), hash...))
		if hidesSpared {
			c.delete(c.emptyKey(&m)) // releaseTombstone deletes the message
		} else if err == nil {
			err = c.removeLast(hash, &m)
		}
		if err != nil {
			return false, err
		}
	}
	return false, it.Err()
}

// removeLast deletes the last message of a key, and forgets the key.
func (c *Compaction) removeLast(hash []byte, m *lastMessage) error {
	c.delete(append(c.space(lastSpace), hash...))
	return c.remove(m)
}

// holdTombstones keeps the tombstones of a key for as long as a spared message. Without them a new reader would take that message for the key's value.
func (c *Compaction) holdTombstones(key []byte, s Spared) error {
	entry := append(c.space(sparedKeys), hashOf(key)...)
	latest, _, err := c.get(entry)
	if own := c.Log.sparedKey(s)[len(c.Log.key(sparedSpace)):]; err == nil && bytes.Compare(own, latest) > 0 {
		c.set(entry, own)
	}
	return err
}

// releaseTombstone ends the hold of an expired message, and deletes the key's tombstone if DeleteEmpty has passed it.
func (c *Compaction) releaseTombstone(key []byte, s Spared) error {
	hash := hashOf(key)
	entry := append(c.space(sparedKeys), hash...)
	latest, _, err := c.get(entry)
	if err != nil || !bytes.Equal(latest, c.Log.sparedKey(s)[len(c.Log.key(sparedSpace)):]) {
		return err
	}
	c.delete(entry)
	m, found, err := c.lastOf(hash)
	if err != nil || !found || !m.empty {
		return err
	}
	if _, listed, err := c.get(c.emptyKey(&m)); listed || err != nil {
		return err
	}
	return c.removeLast(hash, &m)
}

// HasEmpty reports whether an empty message with a stamp after a time is the last one of its key.
func (c *Compaction) HasEmpty(after clock.Time) (bool, error) {
	space := c.space(emptySpace)
	it, err := c.Reader.Scan(codec.AppendTime(bytes.Clone(space), after.Next()), layout.End(space))
	if err != nil {
		return false, err
	}
	found := it.Next()
	return found, it.Close()
}

func (c *Compaction) markShrunk(number uint64, stamp clock.Stamp) {
	if c.shrunk == nil {
		c.shrunk = map[uint64]clock.Stamp{}
	}
	c.shrunk[number] = stamp
}

func (c *Compaction) set(key, data []byte) {
	if c.changed == nil {
		c.changed = map[string][]byte{}
	}
	c.changed[string(key)] = data
}

func (c *Compaction) delete(key []byte) { c.set(key, nil) }

func (c *Compaction) get(key []byte) ([]byte, bool, error) {
	if data, ok := c.changed[string(key)]; ok {
		return data, data != nil, nil
	}
	return c.Reader.Get(key)
}

// put writes list, the messages of b that begin at index, as a record of their own. The field for the producer's name can hold
// metadata of each message (tags and originals), of which the record keeps its part.
func (c *Compaction) put(b *Batch, producer string, index uint32, list []codec.Message) {
	record := codec.AppendStamp(layout.Long(nil, uint64(b.At)), b.Stamp)
	record = codec.AppendMessagesHead(record, codec.Producer{Name: sliceName(b.Data, producer, int(index), len(list))}, len(list))
	for i := range list {
		record = codec.AppendMessage(record, &list[i])
	}
	c.set(c.Log.partKey(Position{b.Number, b.First + index}), record)
}

// AddWrites adds the round's puts and deletes to a commit.
func (c *Compaction) AddWrites(to *sequencer.Prepared) error {
	batches := string(c.Log.key(byNumber))
	written := map[uint64]bool{}
	for key, data := range c.changed {
		if data != nil && strings.HasPrefix(key, batches) {
			written[binary.BigEndian.Uint64([]byte(key[numberOffset:]))] = true
		}
	}
	for number, stamp := range c.shrunk {
		if hasRecords, err := c.hasRecords(number); err != nil {
			return err
		} else if !hasRecords && !written[number] {
			c.delete(codec.AppendStamp(c.Log.key(byStamp), stamp))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(c.changed)) {
		if data := c.changed[key]; data != nil {
			to.Puts = append(to.Puts, sequencer.Put{Key: []byte(key), Value: data})
		} else {
			to.Deletes = append(to.Deletes, sequencer.Put{Key: []byte(key)})
		}
	}
	return nil
}

// hasRecords reports whether a batch still has a record from before this round.
func (c *Compaction) hasRecords(number uint64) (bool, error) {
	it, err := c.Reader.Scan(c.Log.batchKey(number), c.Log.batchKey(number+1))
	if err != nil {
		return false, err
	}
	defer func() { _ = it.Close() }()
	for it.Next() {
		if data, ok := c.changed[string(it.Key())]; !ok || data != nil {
			return true, nil
		}
	}
	return false, it.Err()
}
