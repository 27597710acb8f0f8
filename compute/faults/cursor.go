package faults

import (
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/value"
)

// When a user's function or stream pipeline (the Owner) cannot handle a message, it leaves a fault in a dead-letter stream. A user can ask any
// location to retry the faults. A replicated cursor records how far the retries have got, so that the next run skips those.

// cursorCollection holds each cursor as a document {retried: "ID ID"}, with one message id per publishing location. It also holds the
// schedules and timers of functions, whose keys begin with the function's name. That is never empty, so they cannot collide with cursorKey.
const cursorCollection = reserved.Schedules

func cursorKey(o *Owner) string { return ":faults:" + string(o.Kind) + ":" + o.Name }

// cursor records the last retried fault of each publishing location (origin). It is valid at all locations, because they store the messages of
// one origin in the same order.
type cursor map[clock.Origin]position

// position identifies a message by the hybrid timestamp of the transaction that published it, and its index among that batch of messages.
type position struct {
	stamp clock.Stamp
	index uint32
}

func (p position) less(q position) bool {
	return p.stamp.Less(q.stamp) || p.stamp == q.stamp && p.index < q.index
}

func (c cursor) add(m *delivery.Message) { c[m.Stamp.Origin] = position{m.Stamp, m.ID.Index} }

func (c cursor) covers(m *delivery.Message) bool {
	last, found := c[m.Stamp.Origin]
	return found && !last.less(position{m.Stamp, m.ID.Index})
}

// merge advances c to other, and reports whether that has changed it.
func (c cursor) merge(other cursor) (changed bool) {
	for origin, p := range other {
		if c[origin].less(p) {
			c[origin], changed = p, true
		}
	}
	return changed
}

func (c cursor) write(o *Owner) fabric.Write {
	var ids []string
	for _, p := range c {
		ids = append(ids, fmt.Sprint(p.stamp.String(), "-", p.index))
	}
	slices.Sort(ids)
	return fabric.NewWrite(fabric.Upsert, cursorCollection, cursorKey(o), value.Object(value.Member{Name: "retried", Value: value.String(strings.Join(ids, " "))}))
}

// readCursor returns the stored cursor and the revision of its document, which is empty if there is none.
func readCursor(v *fabric.View, o *Owner) (c cursor, rev string, err error) {
	c = cursor{}
	if _, exists := v.Collection(cursorCollection); !exists {
		return c, "", nil
	}
	d, found, err := v.Get(cursorCollection, cursorKey(o))
	if err != nil || !found {
		return c, "", err
	}
	doc, err := d.Value()
	if err != nil {
		return nil, "", err
	}
	ids, _ := doc.Get("retried")
	for id := range strings.FieldsSeq(ids.Str()) {
		stamp, index, err := stream.ParseMessageID(id)
		if err != nil {
			return nil, "", err
		}
		c[stamp.Origin] = position{stamp, index}
	}
	return c, d.Rev(), nil
}
