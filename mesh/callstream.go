package mesh

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/rpc"
)

// Pooled calls share one gRPC stream, because a gRPC call of their own would cost more than most of them. The stream carries an
// rpc.Conn, which puts concurrent calls into one write and cuts large ones into chunks.
//
//	message | kindCalls | frames of package rpc |
//	call    | timeout in nanoseconds | request, as in call.go |
//
// The receiver begins with a message without frames. The caller waits for it, so that a failure to connect leaves no call in doubt.
const (
	streamedCall    = ""      // the only method of the rpc.Conn
	pooledCallBytes = 4 << 10 // a call up to this size is encoded without an allocation

	// callSilenceTimeout ends a stream of calls on which not even pings arrive.
	callSilenceTimeout = 30 * time.Second
)

// byteStream presents one end of a gRPC stream as a stream of bytes.
type byteStream struct {
	messages interface {
		SendMsg(any) error
		RecvMsg(any) error
	}
	current incoming
	unread  []byte // the rest of current
}

func (s *byteStream) Write(frames []byte) (int, error) {
	pool := mem.DefaultBufferPool()
	message := pool.Get(1 + len(frames)) // gRPC reads it after SendMsg has returned
	(*message)[0] = kindCalls
	copy((*message)[1:], frames)
	if err := s.messages.SendMsg(mem.NewBuffer(message, pool)); err != nil {
		return 0, err
	}
	return len(frames), nil
}

func (s *byteStream) Read(into []byte) (int, error) {
	for len(s.unread) == 0 {
		if err := s.receive(); err != nil {
			return 0, err
		}
	}
	n := copy(into, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}

func (s *byteStream) receive() error {
	s.current.release()
	if err := s.messages.RecvMsg(&s.current); err != nil {
		return err
	}
	message := s.current.bytes()
	if len(message) == 0 || message[0] != kindCalls {
		return malformed("message on a stream of calls")
	}
	s.unread = message[1:]
	return nil
}

// Close has nothing to do: the goroutine that holds the gRPC stream ends it when the rpc.Conn has ended.
func (*byteStream) Close() error { return nil }

func (t *Transport) newCallConn(ctx context.Context, s *byteStream) *rpc.Conn {
	calls := rpc.New(ctx, s, t.cfg.Env.Clock, callSilenceTimeout)
	calls.Limit(maxMessage)
	calls.Linger(env.RealClock())
	return calls
}

// acceptCalls serves a stream of calls. Each call is checked like one that arrives alone.
func (t *Transport) acceptCalls(stream grpc.ServerStream) error {
	if err := stream.SetHeader(metadata.Pairs(levelHeader, t.levelText())); err != nil {
		return err
	}
	s := &byteStream{messages: stream}
	if _, err := s.Write(nil); err != nil {
		return err
	}
	calls := t.newCallConn(stream.Context(), s)
	rpc.Method[[]byte, []byte]{Name: streamedCall, Request: rpc.Opaque(), Reply: rpc.Opaque()}.Handle(calls, t.answerStreamed)
	calls.Start()
	t.wg.Go(calls.Wait) // its reader ends only after this function has returned
	<-calls.Context().Done()
	return refusal(ErrClosed)
}

func (t *Transport) answerStreamed(ctx context.Context, call []byte) ([]byte, error) {
	timeout, request, ok := cutUvarint(call)
	if !ok {
		return nil, malformed("timeout of a call")
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(timeout))
	defer cancel()
	reply, err := t.answer(ctx, request)
	if err != nil {
		return nil, explain(err)
	}
	return slices.Concat(reply.head, reply.body), nil
}

// invokeStreamed is invoke for a stream of calls.
func (p *pooledConn) invokeStreamed(ctx context.Context, t *Transport, name, method string, body [][]byte) ([]byte, error) {
	buffer := p.buffers.Get().(*[pooledCallBytes]byte)
	defer p.buffers.Put(buffer)
	call := binary.AppendUvarint(buffer[:0], uint64(TimeLeft(ctx, p.realClock)))
	call = appendRequestHead(call, t.cfg.Name, method)
	for _, part := range body {
		call = append(call, part...)
	}
	reply, err := p.stream.Call(ctx, streamedCall, call)
	if errors.Is(err, rpc.ErrUnsent) {
		return nil, fmt.Errorf("%w: %w", ErrUnsent, err)
	}
	if err != nil {
		return nil, err
	}
	if err := t.travel(ctx, name, t.cfg.Name); err != nil {
		return nil, err
	}
	return decodeReply(reply)
}
