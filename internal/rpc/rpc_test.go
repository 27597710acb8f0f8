package rpc

import (
	"bytes"
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// slowConn takes a millisecond for each write.
type slowConn struct{ net.Conn }

func (c slowConn) Write(data []byte) (int, error) {
	time.Sleep(time.Millisecond)
	return c.Conn.Write(data)
}

func echo(_ context.Context, body []byte) ([]byte, error) { return body, nil }

// withPair runs a test in virtual time with both ends of a connection. The test must start them.
func withPair(t *testing.T, test func(t *testing.T, a, b *Conn)) {
	synctest.Test(t, func(t *testing.T) {
		left, right := net.Pipe()
		a, b := New(t.Context(), slowConn{left}, env.RealClock(), time.Second), New(t.Context(), slowConn{right}, env.RealClock(), time.Second)
		for _, c := range []*Conn{a, b} {
			c.handle("echo", echo)
			t.Cleanup(c.Wait)
		}
		test(t, a, b)
	})
}

func checkEcho(t *testing.T, c *Conn, size int) {
	body := env.Bytes(env.Seeded(uint64(size)), size)
	if reply, err := c.Call(t.Context(), "echo", body); err != nil || !bytes.Equal(reply, body) {
		t.Errorf("echo of %d bytes: %d bytes, %v", size, len(reply), err)
	}
}

func TestCallsInBothDirections(t *testing.T) {
	t.Parallel()
	withPair(t, func(t *testing.T, a, b *Conn) {
		var calls sync.WaitGroup
		for _, size := range []int{0, 1, chunkBytes - 1, chunkBytes, chunkBytes + 1, 2 * chunkBytes, 1 << 20} {
			calls.Go(func() { checkEcho(t, a, size) })
			calls.Go(func() { checkEcho(t, b, size) })
		}
		synctest.Wait()
		a.Start()
		b.Start()
		calls.Wait()
		if synctest.Wait(); a.Queued()+len(a.pendingCalls)+len(a.runningHandlers) != 0 {
			t.Errorf("left over: %d bytes, %v, %v", a.Queued(), a.pendingCalls, a.runningHandlers)
		}
	})
}

// Each write takes a millisecond of virtual time, so the time counts the writes.
func TestConcurrentCallsShareWritesAndLoneCallDoesNotWait(t *testing.T) {
	t.Parallel()
	withPair(t, func(t *testing.T, a, b *Conn) {
		a.Start()
		b.Start()
		for callers, writes := range map[int]time.Duration{1: 2, 4 * maxIdleWorkers: 4} {
			began := time.Now()
			var calls sync.WaitGroup
			for range callers {
				calls.Go(func() { checkEcho(t, a, 100) })
			}
			calls.Wait()
			if took := time.Since(began); took > writes*time.Millisecond {
				t.Errorf("%d calls took %v", callers, took)
			}
		}
	})
}

func TestMessageAboveLimitEndsConnection(t *testing.T) {
	t.Parallel()
	withPair(t, func(t *testing.T, a, b *Conn) {
		b.Limit(2 * chunkBytes)
		a.Start()
		b.Start()
		checkEcho(t, a, 2*chunkBytes)
		if _, err := a.Call(t.Context(), "echo", make([]byte, 2*chunkBytes+1)); !errors.Is(err, ErrClosed) || errors.Is(err, ErrUnsent) {
			t.Errorf("the large call: %v", err)
		}
		if _, err := a.Call(t.Context(), "echo", nil); !errors.Is(err, ErrClosed) || !errors.Is(err, ErrUnsent) {
			t.Errorf("the next call: %v", err)
		}
	})
}

func TestErrorsLeaveTheConnectionOpen(t *testing.T) {
	t.Parallel()
	withPair(t, func(t *testing.T, a, b *Conn) {
		HandleJSON(b, "fail", func(_ context.Context, text string) (int, error) { return 0, errors.New(text) })
		HandleJSON(b, "double", func(_ context.Context, n int) (int, error) { return 2 * n, nil })
		a.Start()
		b.Start()
		for method, want := range map[string]string{"fail": "boom", "double": "request of", "echo": "reply of", "other": "no method", strings.Repeat("x", 256): "limited"} {
			if _, err := CallJSON[int](t.Context(), a, method, "boom"); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", method, err, want)
			}
		}
		_ = a.Notify("unknown", nil)
		_ = a.send(header{kind: 99}, "", nil)
		if n, err := CallJSON[int](t.Context(), a, "double", 2); n != 4 {
			t.Error(n, err)
		}
	})
}

func TestNotificationsAreNotOvertaken(t *testing.T) {
	t.Parallel()
	withPair(t, func(t *testing.T, a, b *Conn) {
		sizes, arrived := []int{1, 1 << 20, 0, 2, 1 << 20}, 0
		listen := func(body []byte) {
			if len(body) != sizes[arrived%len(sizes)] {
				t.Errorf("notification %d has %d bytes", arrived, len(body))
			}
			arrived++
		}
		notify := func(c *Conn) {
			for _, size := range sizes {
				_ = c.Notify("topic", make([]byte, size))
			}
		}
		a.Listen("topic", listen)
		b.Listen("topic", listen)
		HandleJSON(b, "count", func(context.Context, any) (int, error) {
			defer notify(b)
			return arrived, nil
		})
		notify(a)
		a.Start()
		b.Start()
		if n, err := CallJSON[int](t.Context(), a, "count", nil); n != len(sizes) || arrived != 2*n {
			t.Errorf("%d before the call, %d before the reply: %v", n, arrived, err)
		}
	})
}

// A small call completes while a large one is being sent, and cancelling the large one drops its unsent chunks.
func TestLargeCallIsOvertakenAndCancelled(t *testing.T) {
	t.Parallel()
	withPair(t, func(t *testing.T, a, b *Conn) {
		a.Start()
		b.Start()
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, func() {
			checkEcho(t, a, 1)
			cancel()
		})
		if _, err := a.Call(ctx, "echo", make([]byte, 32*chunkBytes)); !errors.Is(err, context.Canceled) || a.Queued() > 2*chunkBytes {
			t.Errorf("%v, with %d bytes queued", err, a.Queued())
		}
		checkEcho(t, a, 2*chunkBytes)
	})
}

func TestHandlerEndsWithItsCall(t *testing.T) {
	t.Parallel()
	withPair(t, func(t *testing.T, a, b *Conn) {
		ended := make(chan error, 1)
		b.handle("wait", func(ctx context.Context, _ []byte) ([]byte, error) {
			<-ctx.Done()
			time.Sleep(time.Second)
			ended <- ctx.Err()
			return nil, nil
		})
		a.Start()
		b.Start()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second) // only pings travel until then
		defer cancel()
		if _, err := a.Call(ctx, "wait", nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		<-ended
		time.AfterFunc(time.Second, b.Close)
		_, err := a.Call(t.Context(), "wait", nil)
		if b.Wait(); !errors.Is(err, ErrClosed) || len(ended) != 1 {
			t.Errorf("%v; %d handlers have ended", err, len(ended))
		}
	})
}

func TestIdleTimeoutClosesConnection(t *testing.T) {
	t.Parallel()
	withPair(t, func(t *testing.T, a, _ *Conn) {
		a.Start()
		began := time.Now()
		if _, err := a.Call(t.Context(), "echo", nil); !errors.Is(err, ErrClosed) || time.Since(began) != time.Second {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

func TestSendQueueOverflowClosesConnection(t *testing.T) {
	t.Parallel()
	withPair(t, func(t *testing.T, a, _ *Conn) {
		a.out.limit = 100
		if first, second := a.Notify("t", make([]byte, 100)), a.Notify("t", nil); first != nil || !errors.Is(second, ErrClosed) {
			t.Error(first, second)
		}
		a.Wait()
	})
}

// Callers that arrive during a run of the batched function do not get its result: they share the next run.
func TestBatcherSharesOnlyLaterRuns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Int32
		second := errors.New("second run")
		b := NewBatcher(t.Context(), func(context.Context) error {
			if time.Sleep(time.Second); runs.Add(1) == 2 {
				return second
			}
			return nil
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := b.Do(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		var callers sync.WaitGroup
		for range 10 {
			callers.Go(func() {
				if err := b.Do(t.Context()); !errors.Is(err, second) {
					t.Error(err)
				}
			})
		}
		callers.Wait()
	})
}

// sampleFrame pins the wire format, which machines that run other versions send and expect.
const sampleFrame = "\x03\x00\x01\x00\x00\x00\x00\x00\x00\x00\x07\x00\x00\x00\x02mhi"

func TestFrames(t *testing.T) {
	t.Parallel()
	if frame, _ := appendFrame(nil, header{callFrame, 7}, "m", []byte("hi")); string(frame) != sampleFrame {
		t.Errorf("the format has changed: %q", frame)
	}
	frames, _ := appendFrame(nil, header{callFrame, 7}, "m", make([]byte, chunkBytes+1))
	frames, _ = appendFrame(frames, header{cancelFrame, 7}, "", nil)
	r := newFrameReader(bytes.NewReader(frames), 2)
	if _, _, err := r.next(); err != nil || len(r.partial) > 0 {
		t.Errorf("%v; a cancelled call leaves %d partial messages", err, len(r.partial))
	}
}

func FuzzFrameReader(f *testing.F) {
	for _, seed := range []string{sampleFrame + sampleFrame, sampleFrame[:17], sampleFrame[:11] + "\xff\xff\xff\xff", "\x03\x01" + sampleFrame[2:]} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		r := newFrameReader(bytes.NewReader(data), 2)
		for m, name, err := r.next(); err == nil; m, name, err = r.next() {
			if frame, _ := appendFrame(nil, m.header, string(name), m.lastChunk); !bytes.Contains(data, frame) || len(m.body()) > len(data) {
				t.Fatalf("the input lacks the frame %q", frame)
			}
		}
	})
}

func BenchmarkBatchedCall(b *testing.B) {
	left, right := net.Pipe()
	caller, server := New(b.Context(), left, env.RealClock(), time.Minute), New(b.Context(), right, env.RealClock(), time.Minute)
	server.handle("echo", echo)
	caller.Start()
	server.Start()
	batcher := NewBatcher(b.Context(), func(ctx context.Context) error {
		_, err := caller.Call(ctx, "echo", nil)
		return err
	})
	b.ReportAllocs()
	for b.Loop() {
		if err := batcher.Do(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
}
