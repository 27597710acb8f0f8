package mqttstore

import (
	"maps"
	"math"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/messages"
)

// partialBatches maps the stamp of a partly read batch to the index of the last message that was read. There can be several, because a
// snapshot may put unread batches in front of one. Positions share the map, so it does not change.
type partialBatches map[clock.Stamp]uint32

// partialPrefix and a stamp make the key under which a cursor stores a partial batch among its Starts. No filter has a zero byte, so
// earlier versions ignore the entry.
const partialPrefix = "\x00\x00"

// allPartial returns the batches that are partly before the position.
func (p *Position) allPartial() partialBatches {
	out := maps.Clone(p.partial)
	if !p.inside.IsZero() && p.after.Index != math.MaxUint32 {
		if out == nil {
			out = partialBatches{}
		}
		out[p.inside] = p.after.Index
	}
	maps.DeleteFunc(out, func(stamp clock.Stamp, _ uint32) bool { return p.seen.Covers(stamp) })
	return out
}

// storedStarts returns Starts together with the partial batches and discardedReads, and without the filters that name an erased subject.
func (c *Cursor) storedStarts(erased erasedKeys) map[string]uint64 {
	out := maps.Clone(c.Starts)
	maps.DeleteFunc(out, func(filter string, _ uint64) bool { return erased.matchesFilter(filter) })
	add := func(key string, index uint32) {
		if out == nil {
			out = map[string]uint64{}
		}
		out[key] = uint64(index)
	}
	for stamp, index := range c.allPartial() {
		add(string(codec.AppendStamp([]byte(partialPrefix), stamp)), index)
	}
	c.discarded.eachStart(add)
	return out
}

// loadStart adds an entry of storedStarts.
func (c *Cursor) loadStart(key string, number uint64) {
	if rest, ok := strings.CutPrefix(key, partialPrefix); ok {
		r := codec.NewReader("partial batch", []byte(rest))
		id := messages.ID{Stamp: r.Stamp(), Index: uint32(number)}
		switch r.Byte() { // 0 without a suffix
		case lastSuffix:
			c.discarded.pass(id)
		case undeliveredSuffix:
			c.discarded.except(id)
		default:
			if c.partial == nil {
				c.partial = partialBatches{}
			}
			c.partial[id.Stamp] = id.Index
		}
		return
	}
	if c.Starts == nil {
		c.Starts = map[string]uint64{}
	}
	c.Starts[key] = number
}
