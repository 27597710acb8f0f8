package replicated

import (
	"encoding/binary"

	"github.com/selvedge-db/selvedge/store/kv"
)

// positionKey sorts after all keys of the store's users, which must not begin with 0xff.
const positionKey = "\xffposition"

// Position records how much of the raft log a store has applied. The zero value belongs to a store that is not replicated.
type Position struct {
	Group   uint64 // identifies the raft group
	Index   uint64 // log index of the last record that changed the store
	Epoch   uint64 // log index of the claim record that made the current leader the writer; 0 after its release
	Partial bool   // ReceiveCopy has begun and not finished, so the store is unusable
}

const positionBytes = 26

func (p Position) encode() []byte {
	out := append(make([]byte, 0, positionBytes), formatVersion, 0)
	if p.Partial {
		out[1] = 1
	}
	for _, n := range []uint64{p.Group, p.Index, p.Epoch} {
		out = binary.BigEndian.AppendUint64(out, n)
	}
	return out
}

func decodePosition(data []byte) (Position, error) {
	if err := checkHeader("position", data, positionBytes); err != nil {
		return Position{}, err
	}
	number := binary.BigEndian.Uint64
	return Position{Partial: data[1] != 0, Group: number(data[2:]), Index: number(data[10:]), Epoch: number(data[18:])}, nil
}

func (p Position) addTo(b kv.Batch) kv.Batch {
	b.Set([]byte(positionKey), p.encode())
	return b
}

// PositionOf reads the position of a store.
func PositionOf(store kv.Reader) (Position, error) {
	data, found, err := store.Get([]byte(positionKey))
	if err != nil || !found {
		return Position{}, err
	}
	return decodePosition(data)
}

// Detach removes the Position from a store, which turns a copy of a replicated store into a standalone one.
func Detach(store kv.DB) error {
	if err := checkNotPartial(store); err != nil {
		return err
	}
	b := store.NewBatch()
	b.Delete([]byte(positionKey))
	return applySynced(store, b)
}

func checkNotPartial(store kv.Reader) error {
	p, err := PositionOf(store)
	if p.Partial {
		return errPartial
	}
	return err
}

func applySynced(db kv.DB, b kv.Batch) error {
	pending, err := db.Apply(b)
	if err != nil {
		return err
	}
	return pending.Wait()
}
