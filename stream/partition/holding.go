package partition

import (
	"bytes"
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

// Search looks for the messages with certain keys. It reports whether the stream has any, and whether the subscription has yet to pass one.
func (s *Subscription) Search(ctx context.Context, v *fabric.View, coll *fabric.Collection, wanted func(key []byte) bool) (found, unhandled bool, _ error) {
	all := s.Partitions()
	checkpoints := make([]Checkpoint, len(all))
	for i, p := range all {
		r, _, err := s.readHeader(v, p)
		if err != nil {
			return false, false, err
		}
		checkpoints[i] = r.Checkpoint
	}
	err := v.Batches(coll, 0, func(b fabric.Batch) bool {
		r, m := codec.ReadMessages(b.Data), codec.Message{}
		for index := b.First; !unhandled && r.Next(&m); index++ {
			if !wanted(m.Key) {
				continue
			}
			found = true
			for i, p := range all {
				if p.Contains(b.Stamp.Origin, m.Key) {
					handled, _ := checkpoints[i].IsHandled(b.Stamp, index)
					unhandled = unhandled || !handled
				}
			}
		}
		return !unhandled && ctx.Err() == nil
	})
	return found, unhandled, errors.Join(err, ctx.Err())
}

// EachUnhandled visits the messages that the subscription has not acknowledged, until visit fails. A parked one has no stamp and no id.
func (s *Subscription) EachUnhandled(v *fabric.View, coll *fabric.Collection, visit func(*delivery.Message) error) error {
	for _, p := range s.Partitions() {
		r, _, err := s.readHeader(v, p)
		if err != nil {
			return err
		}
		err = stream.EachMessage(v, coll, func(m *delivery.Message) error {
			if handled, _ := r.Checkpoint.IsHandled(m.Stamp, m.ID.Index); handled || !p.Contains(m.Stamp.Origin, m.Key) {
				return nil
			}
			return visit(m)
		})
		if err != nil {
			return err
		}
		parked := s.Log.Core.Streams().Tables().Reader(v, s.parkedTable(p).ID)
		scanErr := parked.Scan([]byte{fabric.ParkedCopyCells}, []byte{fabric.ParkedCopyCells + 1}, false, func(_, data []byte) bool {
			var m delivery.Message
			if m, err = delivery.DecodeCopy(data); err == nil {
				err = visit(&m)
			}
			return err == nil
		})
		if err := errors.Join(err, scanErr); err != nil {
			return err
		}
	}
	return nil
}

// Stores reports whether a name occurs in the subscription's parked messages, or in the state of its pipeline at this location.
// skipped has, by the name of a table, the sorted prefixes of the keys that do not count. It may be nil.
func (s *Subscription) Stores(v *fabric.View, name string, skipped map[string][][]byte) (found bool, err error) {
	tables, text := s.Log.Core.Streams().Tables(), []byte(name)
	search := func(id fabric.TableID, from, to []byte) {
		if !found && err == nil {
			err = tables.Reader(v, id).Scan(from, to, false, func(key, data []byte) bool {
				found = containsName(key, text) || containsName(data, text)
				return !found
			})
		}
	}
	visit := func(id fabric.TableID, _ int64) bool {
		var from []byte
		for _, prefix := range skipped[id.Name] {
			search(id, from, prefix)
			from = state.PrefixEnd(prefix)
		}
		search(id, from, nil)
		return !found && err == nil
	}
	replicatedErr := tables.Each(v, fabric.SubscriptionTable(s.key, s.ID, ""), visit)
	localErr := tables.Each(v, fabric.LocalSubscriptionTable(s.key, s.ID, ""), visit)
	return found, errors.Join(err, replicatedErr, localErr)
}

// containsName looks for a name that follows its length, or that is not the start of a longer one.
func containsName(data, name []byte) bool {
	for from := 0; ; {
		at := bytes.Index(data[from:], name)
		if at < 0 {
			return false
		}
		at += from
		if from = at + len(name); at > 0 && int(data[at-1]) == len(name) || from == len(data) {
			return true
		}
		if next := data[from]; next <= ' ' || next > '~' || next == ':' || next == '/' || next == '"' {
			return true
		}
	}
}
