package crdt

import (
	"errors"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/value"
)

// The document of a Redis key has a rediskey.State instead of a tree. Only the root's register is used: as in any document, it hides
// everything while a truncation is later than all writes.
//
// A change that only removes leaves the register and the revision's stamp alone. So it does not matter whether a location still has a
// record for it to act on, and one log entry can remove a million members without naming them.

// KeyLog reads back the increments of a Redis key. A Log has this method if such documents are merged with it.
type KeyLog interface {
	Increments(o clock.Origin, after clock.Time) (string, error)
}

// KeyOp returns the operation that carries a change.
func KeyOp(change *rediskey.Change) Op { return Op{Kind: OpKey, Key: change} }

// RestoreKey returns the document of a Redis key, for package codec.
func RestoreKey(state *rediskey.State, touched clock.Stamp, truncated bool) *Document {
	d := &Document{root: Node{State: Object, Stamp: touched}, touched: touched, key: state}
	if truncated {
		d.root.State = Absent
	}
	return d
}

// Key returns the state of a Redis key, or nil for any other document. It is to be read only.
func (d *Document) Key() *rediskey.State { return d.key }

// Described returns the value of an operation as feeds, conflict records and files of salvaged writes show it.
func (o Op) Described() value.Value {
	c := o.Key
	if c == nil {
		return o.Value
	}
	if !c.Writes() && c.Exclusive {
		popped := rediskey.Content{Names: c.Names, HasValue: true, Value: c.Value}
		return popped.Document().With("removes", value.Bool(true))
	}
	if !c.Writes() {
		return value.Object(value.Member{Name: "removes", Value: value.Bool(true)})
	}
	content := rediskey.Content{Names: c.Names, HasValue: c.HasValue, Value: c.Value}
	if c.ExpiresMs != rediskey.Never {
		content.ExpiresMs = c.ExpiresMs
	}
	v := content.Document()
	if c.Increment != "" {
		v = v.With("type", value.String(c.Type.String())).With("increment", value.String(c.Increment))
	}
	return v
}

// keyHistory is the transaction of a merge, as package rediskey asks about it.
type keyHistory struct{ *merge }

func (h keyHistory) SeenUpTo(o clock.Origin) clock.Time {
	if h.stamp == Pending {
		return clock.MaxTime
	}
	return h.upTo(o)
}

func (h keyHistory) Increments(o clock.Origin, after clock.Time) (string, error) {
	log, ok := h.log.(KeyLog)
	if !ok {
		return "", errors.New("merge: the increments of a Redis key are needed, and there is no log to read them from")
	}
	return log.Increments(o, after)
}

func (d *Document) mergeKey(m *merge) ([]Loss, error) {
	change := m.op.Key
	if d.key == nil && !change.Writes() {
		return nil, nil
	}
	if d.key == nil {
		d.key = &rediskey.State{}
	}
	lost, err := d.key.Merge(m.stamp, change, keyHistory{m})
	if err != nil || !change.Writes() {
		return nil, err
	}
	if m.stamp.Compare(d.touched) >= 0 {
		d.root.State, d.root.Stamp, d.touched = Object, m.stamp, m.stamp
	} else if d.root.State == Absent {
		return []Loss{{Lost: m.op.Described(), LostPresent: true, LostStamp: m.stamp, KeptStamp: d.touched}}, nil
	}
	losses := make([]Loss, len(lost))
	for i, l := range lost {
		kept := rediskey.Content{Names: change.Names, HasValue: true, Value: l.Kept.Text}
		beaten := rediskey.Content{Names: change.Names, HasValue: true, Value: l.Lost.Text}
		losses[i] = Loss{Kept: kept.Document(), KeptPresent: true, KeptStamp: l.Kept.Stamp,
			Lost: beaten.Document(), LostPresent: true, LostStamp: l.Lost.Stamp}
	}
	return losses, nil
}

// truncateKey merges the removal of the whole document.
func (d *Document) truncateKey(m *merge) (losses []Loss) {
	if m.stamp.Less(d.touched) {
		return nil
	}
	if d.Exists() && !d.key.EachStamp(m.seen) {
		losses = []Loss{{Lost: d.keyView(), LostPresent: true, LostStamp: d.touched, KeptStamp: m.stamp}}
	}
	d.root.State, d.root.Stamp, d.touched = Absent, m.stamp, m.stamp
	return losses
}

func (d *Document) keyView() value.Value {
	if !d.Exists() {
		return value.Object()
	}
	content := d.key.Content()
	return content.Document()
}

// foldKey waits until all stamps are stable, because they decide which value wins. Until then each origin has at most three.
func (d *Document) foldKey(stable clock.Vector) (purge bool) {
	switch {
	case !d.Stable(stable):
		return false
	case !d.Exists():
		return true
	case !d.key.IsUniform(clock.Stamp{}):
		d.key = rediskey.Uniform(d.key.Content(), clock.Stamp{})
	}
	return false
}
