package replicated

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// A copy is a full state transfer between machines. It is a sequence of length-prefixed frames: the Position, batches, and an
// empty frame. It holds keys and values instead of files, so that each machine encrypts with its own data keys.

var errPartial = errors.New("the store holds an unfinished copy; use that of another machine")

// ErrNoRoom means that a copy was stopped before it filled the disk.
var ErrNoRoom = errors.New("the copy of the data has stopped at the reserve of the disk: free room, or enlarge the disk")

// SendCopy writes a consistent copy of a store.
func SendCopy(store *pebble.DB, to io.Writer) (err error) {
	snapshot := store.Snapshot()
	defer func() { err = errors.Join(err, snapshot.Close()) }()
	position, err := PositionOf(snapshot)
	if err != nil {
		return err
	}
	if position.Partial {
		return errPartial
	}
	if err := writeFrame(to, position.encode()); err != nil {
		return err
	}
	it, err := snapshot.Scan(nil, []byte(positionKey))
	if err != nil {
		return err
	}
	if err := errors.Join(sendBatches(store, it, to), it.Close()); err != nil {
		return err
	}
	return writeFrame(to, nil)
}

func sendBatches(store *pebble.DB, it kv.Iterator, to io.Writer) error {
	for more := it.Next(); more; {
		b := store.NewBatch()
		for ; more && b.Len() < maxPartBytes; more = it.Next() {
			b.Set(it.Key(), it.Value())
		}
		data, err := pebble.TakeBatch(b)
		if err == nil {
			err = writeFrame(to, data)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ReceiveCopy replaces the contents of a store, which no Replica may be using. It changes nothing unless the copy belongs to
// the raft group and the log can continue from it. progress is called with the bytes received so far. It fails with ErrNoRoom
// if the disk is too small.
func ReceiveCopy(store *pebble.DB, log *Log, group uint64, from io.Reader, progress func(bytes int64)) error {
	frame, err := readFrame(from)
	if err != nil {
		return err
	}
	position, err := decodePosition(frame)
	if err != nil {
		return err
	}
	if position.Group != group || !log.CanReplayFrom(position) {
		return fmt.Errorf("the copy is at index %d of group %x, from which the log of group %x cannot continue", position.Index, position.Group, group)
	}
	b := store.NewBatch()
	if err := store.Groups.Delete(store, b, []byte{0}, []byte(positionKey)); err != nil { // Groups are encryption groups, unrelated to the raft group
		return err
	}
	Position{Group: group, Partial: true}.addTo(b)
	for received := int64(0); ; received += int64(len(frame)) {
		if err := store.ApplyUnsynced(b); err != nil {
			return err
		}
		progress(received)
		if frame, err = readFrame(from); err != nil {
			return err
		}
		if len(frame) == 0 {
			return applySynced(store, position.addTo(store.NewBatch()))
		}
		if !store.HasRoom(int64(len(frame))) {
			return ErrNoRoom
		}
		if b, err = decodeBatch(store, frame); err != nil {
			return err
		}
	}
}

func writeFrame(to io.Writer, data []byte) error {
	_, err := to.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), data...))
	return err
}

// readFrame allocates as the data arrives, so a wrong length costs no memory.
func readFrame(from io.Reader) ([]byte, error) {
	var length uint32
	if err := binary.Read(from, binary.BigEndian, &length); err != nil {
		return nil, fmt.Errorf("the copy ended early: %w", err)
	}
	data, err := io.ReadAll(io.LimitReader(from, int64(length)))
	if err == nil && len(data) < int(length) {
		err = fmt.Errorf("the copy ended early: %w", io.ErrUnexpectedEOF)
	}
	return data, err
}
