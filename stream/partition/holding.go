package partition

import (
	"bytes"
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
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

// Stores reports whether a name occurs in the subscription's parked messages, or in the state of its pipeline.
func (s *Subscription) Stores(v *fabric.View, name string) (found bool, _ error) {
	tables, text := s.Log.Core.Streams().Tables(), []byte(name)
	var scanErr error
	err := tables.Each(v, fabric.SubscriptionTable(s.key, s.ID, ""), func(id fabric.TableID, _ int64) bool {
		scanErr = tables.Reader(v, id).Scan(nil, nil, false, func(key, data []byte) bool {
			found = containsName(key, text) || containsName(data, text)
			return !found
		})
		return !found && scanErr == nil
	})
	return found, errors.Join(err, scanErr)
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
