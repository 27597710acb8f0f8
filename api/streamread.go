package api

import (
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

// The named positions in a stream.
const (
	FromEarliest = stream.FromEarliest
	FromLatest   = stream.FromLatest
)

// StreamReader reads a stream without a subscription, so the caller keeps the position. It belongs to one goroutine.
type StreamReader struct {
	reader   *stream.Reader
	position string
	filter   delivery.Filter
	idSuffix string
	span     *spanningReader // replaces the other fields in a reader of several scopes
}

// MayRead returns the error that Read would return for any position in the stream.
func (s Streams) MayRead(c *Call, name string) error {
	if err := s.MayReadInRegions(c, name); err != nil {
		return err
	}
	return refusePlaced(c.Fabric, name) // a geo-partitioned stream must be read in one of its partitions
}

// MayReadInRegions is MayRead for a caller that reads a placed stream in its regions.
func (s Streams) MayReadInRegions(c *Call, name string) error {
	v, _, err := openMessages(c, name, policy.Read)
	if err == nil {
		shut(v)
	}
	return err
}

// readInScope is Read without the regions.
func (s Streams) readInScope(ctx context.Context, c *Call, name, from string) (*StreamReader, error) {
	v, coll, err := openMessages(c, name, policy.Read)
	if err != nil {
		return nil, err
	}
	defer shut(v)
	if err := refusePlaced(c.Fabric, name); err != nil {
		return nil, err
	}
	if err := c.checkPosition(from); err != nil {
		return nil, err
	}
	part := c.visibleMessages(v, coll)
	if from, err = part.Resolve(ctx, from); err != nil {
		return nil, AsError(err)
	}
	reader, start, err := stream.NewReader(stream.NewLog(c.Fabric, name, coll.ID()), v, coll, from)
	if err != nil {
		return nil, err
	}
	out := &StreamReader{reader: reader, position: start, filter: part.Filter, idSuffix: stream.IDSuffix(c.Fabric)}
	if start != FromEarliest {
		out.position += out.idSuffix
	}
	return out, c.settle(ctx, v) // waits until the snapshot is durable
}

// Position returns the position from which another reader can continue.
func (r *StreamReader) Position() string {
	if r.span != nil {
		return r.span.position.String()
	}
	return r.position
}

// Close ends the reader in its regions.
func (r *StreamReader) Close() { r.span.close() }

// Next waits for a message.
func (r *StreamReader) Next(ctx context.Context) (out StreamMessage, err error) {
	if r.span != nil {
		return r.span.next(ctx)
	}
	for visible := false; !visible && err == nil; {
		var m *delivery.Message
		if m, err = r.reader.Next(ctx); err == nil {
			visible, err = r.advance(ctx, m, &out)
		}
	}
	return out, err
}

// TryNext returns the next message if there is one. It is for a reader of one scope.
func (r *StreamReader) TryNext() (out StreamMessage, ok bool, err error) {
	return r.tryNext(context.Background())
}

func (r *StreamReader) tryNext(ctx context.Context) (out StreamMessage, ok bool, err error) {
	for !ok && err == nil {
		var m *delivery.Message
		if m, err = r.reader.TryNext(); m == nil {
			break
		}
		ok, err = r.advance(ctx, m, &out)
	}
	return out, ok, err
}

// advance moves the position past a message, and converts it if it is visible. If it were inlined, its copy would take stack space in
// each waiting reader.
//
//go:noinline
func (r *StreamReader) advance(ctx context.Context, m *delivery.Message, out *StreamMessage) (visible bool, err error) {
	if r.filter != nil {
		if visible, err = r.filter(m); err != nil {
			return false, err
		}
		if !visible {
			r.position = stream.MessageID(m) + r.idSuffix // the next request need not read it again
			return false, ctx.Err()
		}
	}
	*out = toStreamMessage(m, r.idSuffix)
	r.position = out.ID
	return true, nil
}

// Page returns up to limit messages, and stops once their payloads reach l.CallBytes. If none is available, it blocks for at most wait.
func (r *StreamReader) Page(ctx context.Context, l *StreamLimits, limit int, wait time.Duration) ([]StreamMessage, error) {
	if r.span != nil {
		return r.span.page(ctx, l, limit, wait)
	}
	var out []StreamMessage
	for bytes := 0; len(out) < limit && bytes < l.CallBytes; {
		m, ok, err := r.tryNext(ctx)
		if err == nil && !ok && len(out) == 0 && wait > 0 {
			waitCtx, cancel := context.WithTimeout(ctx, wait)
			m, err = r.Next(waitCtx)
			cancel()
			if ok = err == nil; errors.Is(err, context.DeadlineExceeded) {
				return nil, nil
			}
		}
		if err != nil {
			return nil, AsError(err)
		}
		if !ok {
			break
		}
		out, bytes = append(out, m), bytes+len(m.Payload)
	}
	return out, nil
}
