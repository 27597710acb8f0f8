package mesh

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// callPair is a caller and its receiver. The method "hang" sends its context to hanging, and waits for its end.
type callPair struct {
	caller, receiver *Transport
	peer             Peer
	hanging          chan context.Context
}

func (p *callPair) answer(ctx context.Context, _, method string, body []byte) ([]byte, error) {
	switch method {
	case "hang":
		p.hanging <- ctx
		<-ctx.Done()
	case "refuse":
		return nil, &CallError{Code: "no"}
	case "cut":
		return nil, p.caller.links.Set("b", "a", LinkSettings{Cut: true})
	}
	return body, nil
}

func newCallPair(t *testing.T) *callPair {
	p := &callPair{hanging: make(chan context.Context, 1)}
	p.caller = newTransport(t, Config{Name: "a", Handler: newRecorder(t)})
	p.receiver = newTransport(t, Config{Name: "b", Handler: newRecorder(t), OnCall: p.answer})
	p.peer = Peer{Name: "b", Address: listen(t, p.receiver)}
	return p
}

func TestConcurrentPooledCallsGetTheirOwnReplies(t *testing.T) {
	t.Parallel()
	p := newCallPair(t)
	var calls sync.WaitGroup
	echo := func(body []byte) {
		if reply, err := p.caller.CallPooled(t.Context(), p.peer, "echo", body); err != nil || !bytes.Equal(reply, body) {
			t.Errorf("echo of %d bytes: %d bytes, %v", len(body), len(reply), err)
		}
	}
	calls.Go(func() { echo(make([]byte, MaxCall)) })
	for size := range maxPooledCalls + 100 {
		calls.Go(func() { echo(env.Bytes(env.Seeded(uint64(size)), size)) })
	}
	calls.Wait()
	_, err := p.caller.CallPooled(t.Context(), p.peer, "refuse", nil)
	if refused, ok := errors.AsType[*CallError](err); !ok || refused.Code != "no" {
		t.Errorf("a refusal arrived as %v", err)
	}
}

func TestPooledCallPassesOnDeadlineAndCancellation(t *testing.T) {
	t.Parallel()
	p := newCallPair(t)
	want := time.Now().Add(24 * time.Hour)
	ctx, cancel := context.WithDeadline(t.Context(), want)
	failed := make(chan error)
	go func() {
		_, err := p.caller.CallPooled(ctx, p.peer, "hang", nil)
		failed <- err
	}()
	handler := <-p.hanging
	if got, _ := handler.Deadline(); got.Sub(want).Abs() > time.Hour {
		t.Errorf("the handler has the deadline %v, want %v", got, want)
	}
	cancel()
	if err := <-failed; !errors.Is(err, context.Canceled) || errors.Is(err, ErrUnsent) {
		t.Errorf("a cancelled call: %v", err)
	}
	<-handler.Done()
}

func TestCutLeavesPooledCallInDoubtOrUnsent(t *testing.T) {
	t.Parallel()
	p := newCallPair(t)
	for _, unsent := range []bool{false, true} {
		if _, err := p.caller.CallPooled(t.Context(), p.peer, "cut", nil); !errors.Is(err, ErrCut) || errors.Is(err, ErrUnsent) != unsent {
			t.Errorf("%v, want unsent: %v", err, unsent)
		}
	}
}

func TestReceiverChecksEachPooledCall(t *testing.T) {
	t.Parallel()
	p := newCallPair(t)
	for _, cut := range []bool{false, true, false} {
		if err := p.receiver.links.Set("b", "a", LinkSettings{Cut: cut}); err != nil {
			t.Fatal(err)
		}
		if _, err := p.caller.CallPooled(t.Context(), p.peer, "echo", nil); (err != nil) != cut {
			t.Errorf("cut at the receiver: %v; the call: %v", cut, err)
		}
	}
}
