package physical

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/store/kv"
)

// ErrDiverged means that the source's log does not continue a passive copy, which must be replaced.
var ErrDiverged = errors.New("the log of the serving set does not continue this copy")

// Request asks for what a passive copy lacks, and acknowledges what it has.
type Request struct {
	Set      string
	Position Position
	Partial  bool
	Cursor   []byte
	// Synchronous asks that writes wait for the copy, once it has caught up.
	Synchronous bool
}

// Reply has the next records. If they reach the end of the log, a partial copy also gets its next page as of that position.
type Reply struct {
	Diverged bool
	End      Position    // of the source's log
	Start    *Assignment // set in the first reply, which has no records
	HasPage  bool
	Next     []byte // the Cursor after the page; nil after the last

	records [][]byte
	page    []byte
}

// IsEmpty reports whether the reader had everything.
func (r *Reply) IsEmpty() bool { return !r.Diverged && !r.HasPage && len(r.records) == 0 }

// Encode returns the message for DecodeReply.
func (r *Reply) Encode() []byte {
	head, _ := json.Marshal(r) // numbers and strings always encode
	message := codec.AppendBytes(codec.AppendBytes(nil, head), r.page)
	for _, record := range r.records {
		message = codec.AppendBytes(message, record)
	}
	return message
}

// DecodeReply returns a reply that refers to the message.
func DecodeReply(message []byte) (*Reply, error) {
	reply, r := new(Reply), codec.NewReader("reply of a set", message)
	err := json.Unmarshal(r.Bytes(), reply)
	for reply.page = r.Bytes(); r.Len() > 0 && r.Err() == nil; {
		reply.records = append(reply.records, r.Bytes())
	}
	return reply, errors.Join(err, r.Done())
}

// Request returns the next request of a passive copy.
func (c *Copy) Request() Request {
	s := c.Status()
	return Request{Set: c.store.cfg.Set, Position: s.Position, Partial: s.Partial, Cursor: s.Cursor}
}

// Read answers a reader that AddReader has added. A copy that has handed the fabric over still gives its records, and to the target also
// its pages.
func (c *Copy) Read(r Request) (*Reply, error) {
	s, snapshot := c.snapshot(r.Partial)
	defer func() { _ = snapshot.Close() }()
	isSource := s.Logs() && (s.Serving || s.HandedOver && s.Set == r.Set)
	reply, at := &Reply{End: s.Position}, r.Position
	if at == (Position{}) {
		reply.Start, at = &s.Assignment, s.Position
	}
	acknowledged := at
	at, err := c.readRecords(snapshot, at, reply)
	switch {
	case err != nil:
		return nil, err
	case len(reply.records) == 0 && !isSource:
		return nil, ErrPassive
	case len(reply.records) == 0 && at != s.Position:
		c.readers.remove(r.Set)
		return &Reply{Diverged: true}, nil
	}
	c.readers.update(r.Set, func(state *reader) {
		if r.Synchronous && !state.synchronous && reply.Start == nil {
			reply.End = c.Status().Position // the writes since the snapshot have not waited for this reader
		}
		*state = reader{position: acknowledged, complete: !r.Partial, synchronous: r.Synchronous && (state.synchronous || at == s.Position)}
	})
	if r.Partial && isSource && at == s.Position {
		err = c.readPage(snapshot, r.Cursor, reply)
	}
	return reply, err
}

// snapshot returns a store that has the log up to the status. If exact, it has no later write either.
func (c *Copy) snapshot(exact bool) (Status, kv.Snapshot) {
	if exact {
		c.mu.Lock()
		defer c.mu.Unlock()
	}
	s := c.Status()
	return s, c.store.DB.Snapshot()
}

func (c *Copy) readRecords(from kv.Reader, at Position, reply *Reply) (Position, error) {
	if at.Offset >= reply.End.Offset {
		return at, nil
	}
	it, err := from.Scan(c.logKey(at.Offset), c.logKey(min(reply.End.Offset, at.Offset+c.store.maxReplyLogBytes())))
	if err != nil {
		return at, err
	}
	for it.Next() && at.precedes(it.Value()) {
		reply.records = append(reply.records, bytes.Clone(it.Value()))
		at = at.after(it.Value())
	}
	return at, it.Close()
}

func (c *Copy) readPage(from kv.Reader, cursor []byte, reply *Reply) error {
	it, err := from.Scan(append(bytes.Clone(c.prefix), cursor...), layout.End(c.prefix))
	if err != nil {
		return err
	}
	log := c.logSpace()
	reply.HasPage = true
	for it.Next() {
		if bytes.HasPrefix(it.Key(), log) && !it.SeekGE(layout.End(log)) {
			break
		}
		key := it.Key()[layout.PrefixLen:]
		if len(reply.page) >= c.store.cfg.PageBytes {
			reply.Next = bytes.Clone(key)
			break
		}
		reply.page = appendOperation(reply.page, kv.OpSet, key, it.Value())
	}
	return it.Close()
}

// Ingest stores the reply to a request, in one batch. It ignores the reply to an outdated request.
//
// Records also apply to keys whose page is yet to come. Every key of a partial copy is thus either absent or current.
func (c *Copy) Ingest(r Request, reply *Reply) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.Status()
	switch {
	case s.isRemoved(), s.Serving, reply.IsEmpty(), s.Position != r.Position, s.Partial != r.Partial, !bytes.Equal(s.Cursor, r.Cursor):
		return nil
	case reply.Diverged:
		return ErrDiverged
	case reply.Start != nil:
		s.Assignment, s.Position = *reply.Start, reply.End
	}
	b := c.store.DB.NewBatch()
	for _, record := range reply.records {
		if !s.Position.precedes(record) {
			return fmt.Errorf("redo record at %d: %w", s.Position.Offset, kv.ErrCorrupt)
		}
		if err := replay(b, c.prefix, record[recordHeaderBytes:], &s.Assignment); err != nil {
			return err
		}
		s.Position = s.Position.after(record)
	}
	if reply.HasPage {
		if err := replay(b, c.prefix, reply.page, &s.Assignment); err != nil {
			return err
		}
		s.Partial, s.Cursor, s.Copied = reply.Next != nil, reply.Next, s.Copied+int64(len(reply.page))
	}
	if s.HandedOver = false; s.Set == c.store.cfg.Set && !s.Partial {
		// Both may be left from an earlier time as the serving copy.
		c.deleteLog(b, &s)
		c.readers.reset()
	}
	return c.commitStatus(b, s)
}
