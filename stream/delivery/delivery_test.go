package delivery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream/parking"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// fakeStream is an in-memory stream that also stores a subscription's position and dead letters.
type fakeStream struct {
	mu          sync.Mutex
	batches     [][]Message
	dropped     int // batches that retention has removed
	changed     chan struct{}
	truncated   clock.Stamp
	purges      uint64
	position    []byte
	deadLetters []string
	storeErr    error
	storeCalls  int
	readCalls   int
}

func newFakeStream(payloads ...string) *fakeStream {
	l := &fakeStream{changed: make(chan struct{})}
	for _, p := range payloads {
		l.publish(Message{Payload: []byte(p)})
	}
	return l
}

func (l *fakeStream) publish(messages ...Message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range messages {
		messages[i].ID = subscription.ID{Number: uint64(len(l.batches) + 1), Index: uint32(i)}
	}
	l.batches = append(l.batches, messages)
	close(l.changed)
	l.changed = make(chan struct{})
}

func (l *fakeStream) Read(from uint64, visit func(uint64, []Message) bool) error {
	l.mu.Lock()
	l.readCalls++
	batches := l.batches
	from = max(from, uint64(l.dropped)+1)
	l.mu.Unlock()
	for ; from <= uint64(len(batches)); from++ {
		if !visit(from, batches[from-1]) {
			break
		}
	}
	return nil
}

func (l *fakeStream) Changed() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changed
}

func (l *fakeStream) Truncated() clock.Stamp {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.truncated
}

func (l *fakeStream) Purges() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.purges
}

func (l *fakeStream) Store(_ context.Context, c *parking.Commit, dead []Message) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.storeCalls++
	if l.storeErr != nil {
		return l.storeErr
	}
	l.position = c.Position.Append(nil)
	for _, m := range dead {
		l.deadLetters = append(l.deadLetters, string(m.Payload))
	}
	return nil
}

// harness runs subscriptions over one stream, in virtual time.
type harness struct {
	*testing.T
	*fakeStream
	subscriptions *Subscriptions
	config        Config
}

func newHarness(t *testing.T, l *fakeStream, c subscription.Config) *harness {
	if c.Window == 0 {
		c.Window = 100
	}
	return &harness{T: t, fakeStream: l, subscriptions: NewSubscriptions(env.Real().Clock), config: Config{Config: c, StoreInterval: 100 * time.Millisecond}}
}

// join adds a consumer that may have up to window unacknowledged messages.
func (w *harness) join(window int) *Consumer {
	w.Helper()
	c, err := w.subscriptions.Join(w.Context(), "s", window, w.config.Mode, func() (Start, error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		var p subscription.Position
		if w.position != nil {
			var err error
			if p, err = subscription.DecodePosition(w.position); err != nil {
				return Start{}, err
			}
		}
		return Start{Stream: w.fakeStream, Config: w.config, Position: p}, nil
	})
	if err != nil {
		w.Fatal(err)
	}
	return c
}

// receive returns the payloads and IDs of the next n messages. A message with N failed attempts has "/N" appended to its payload.
func (w *harness) receive(c *Consumer, n int) (out []string, ids []subscription.ID) {
	w.Helper()
	for range n {
		d, err := c.Next(w.Context())
		if err != nil {
			w.Fatalf("after %v: %v", out, err)
		}
		text := string(d.Payload)
		if d.Failed > 0 {
			text += "/" + strconv.Itoa(int(d.Failed))
		}
		out, ids = append(out, text), append(ids, d.ID)
	}
	return out, ids
}

func (w *harness) expectMessages(c *Consumer, want ...string) []subscription.ID {
	w.Helper()
	got, ids := w.receive(c, len(want))
	if !slices.Equal(got, want) {
		w.Fatalf("received %q, want %q", got, want)
	}
	return ids
}

// expectNoMessage fails the test if c receives a message within an hour of virtual time.
func (w *harness) expectNoMessage(c *Consumer) {
	w.Helper()
	ctx, cancel := context.WithTimeout(w.Context(), time.Hour)
	defer cancel()
	if d, err := c.Next(ctx); !errors.Is(err, context.DeadlineExceeded) {
		w.Fatalf("received %q, %v; want nothing", d.Payload, err)
	}
}

func TestSubscriptionResumesFromStoredPosition(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newHarness(t, newFakeStream("a", "b", "c"), subscription.Config{})
		defer w.subscriptions.Close()
		one := w.join(10)
		ids := w.expectMessages(one, "a", "b", "c")
		for _, id := range []subscription.ID{ids[0], ids[2], ids[2]} {
			if err := one.Done(id); err != nil {
				t.Error(err)
			}
		}
		one.Leave(false)
		synctest.Wait()
		if len(w.subscriptions.runners) != 0 {
			t.Error("a subscription without consumers is still running")
		}
		w.publish(Message{Payload: []byte("d")}, Message{Payload: []byte("e")})
		two := w.join(10)
		w.expectMessages(two, "b", "d", "e")
		w.publish(Message{Payload: []byte("f")})
		w.expectMessages(two, "f")
		w.expectNoMessage(two)
	})
}

func TestFlushMakesAcknowledgementsDurable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newHarness(t, newFakeStream("a", "b"), subscription.Config{})
		defer w.subscriptions.Close()
		c := w.join(10)
		ids := w.expectMessages(c, "a", "b")
		if err := errors.Join(c.Done(ids[0]), c.Flush(t.Context())); err != nil {
			t.Fatal(err)
		}
		p, err := subscription.DecodePosition(w.position)
		if err != nil || p.Upto != ids[0] {
			t.Errorf("stored %+v, %v", p, err)
		}
		w.mu.Lock()
		w.storeErr = errors.New("disk")
		w.mu.Unlock()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := errors.Join(c.Done(ids[1]), c.Flush(ctx)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a position that was not stored: %v", err)
		}
		w.mu.Lock()
		w.storeErr = nil
		w.mu.Unlock()
		if err := c.Flush(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestSlowConsumerDoesNotBlockOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newFakeStream()
		w := newHarness(t, l, subscription.Config{Mode: subscription.Shared, Window: 1000, Timeout: time.Minute, Backoff: time.Second, MaxBackoff: time.Second})
		defer w.subscriptions.Close()
		slow := w.join(5)
		fast := w.join(5)
		for i := range 100 {
			l.publish(Message{Payload: []byte(strconv.Itoa(i))})
		}
		seen := map[string]bool{}
		for len(seen) < 100 { // the slow consumer never reads its five, which are redelivered after the timeout
			d, err := fast.Next(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			seen[string(d.Payload)] = true
			if err := fast.Done(d.ID); err != nil {
				t.Fatal(err)
			}
		}
		if len(slow.queue) > 5 {
			t.Errorf("%d messages wait for the slow consumer", len(slow.queue))
		}
	})
}

func TestOnlyTheHolderMayAcknowledge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newHarness(t, newFakeStream("a", "b", "c"), subscription.Config{Mode: subscription.Shared, Timeout: time.Minute})
		defer w.subscriptions.Close()
		one := w.join(1)
		id := w.expectMessages(one, "a")[0]
		two := w.join(1)
		other := w.expectMessages(two, "b")[0]
		if err := one.Done(other); !errors.Is(err, ErrNotHeld) {
			t.Errorf("a message of another consumer: %v", err)
		}
		if err := one.Fail(other, 0); !errors.Is(err, ErrNotHeld) {
			t.Errorf("a message of another consumer: %v", err)
		}
		if err := one.Done(subscription.ID{Number: 99}); !errors.Is(err, subscription.ErrUndelivered) {
			t.Errorf("a nonexistent message: %v", err)
		}
		if err := one.Done(subscription.ID{Number: 3}); !errors.Is(err, ErrNotHeld) {
			t.Errorf("a message that nobody received: %v", err)
		}
		one.Leave(true) // true counts as a failed attempt for its unacknowledged message
		if err := one.Done(id); !errors.Is(err, ErrLeft) {
			t.Errorf("after leaving: %v", err)
		}
		if err := errors.Join(two.Done(other), two.Done(w.expectMessages(two, "c")[0])); err != nil {
			t.Error(err)
		}
		w.expectMessages(two, "a/1")
	})
}

// A message that has exhausted its attempts is stored as a dead letter, together with a position that has passed it.
func TestDeadLettersAreStoredWithThePosition(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newHarness(t, newFakeStream("bad", "good"), subscription.Config{Attempts: 2, Backoff: time.Second, MaxBackoff: time.Minute})
		c := w.join(1)
		for _, want := range []string{"bad", "good", "bad/1"} {
			id := w.expectMessages(c, want)[0]
			finish := c.Done
			if want != "good" {
				finish = func(id subscription.ID) error { return c.Fail(id, 0) }
			}
			if err := finish(id); err != nil {
				t.Fatal(err)
			}
		}
		w.expectNoMessage(c)
		w.subscriptions.Close()
		if !slices.Equal(w.deadLetters, []string{"bad"}) {
			t.Errorf("the dead-letter stream has %q", w.deadLetters)
		}
		if p, err := subscription.DecodePosition(w.position); err != nil || p.Upto.Number != 2 || len(p.Left) > 0 {
			t.Errorf("stored %+v, %v", p, err)
		}
		if _, err := c.Next(t.Context()); !errors.Is(err, ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
	})
}

func TestReplaceEndsConsumersAndStoresTheirAcks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newHarness(t, newFakeStream("a", "b"), subscription.Config{})
		defer w.subscriptions.Close()
		c := w.join(10)
		if err := c.Done(w.expectMessages(c, "a", "b")[0]); err != nil {
			t.Fatal(err)
		}
		err := w.subscriptions.Replace(t.Context(), "s", func() error {
			if p, err := subscription.DecodePosition(w.position); err != nil || p.Upto.Number != 1 {
				t.Errorf("before the change %+v is stored, %v", p, err)
			}
			w.position = nil
			return nil
		})
		if err != nil {
			t.Error(err)
		}
		if _, err := c.Next(t.Context()); !errors.Is(err, ErrRepositioned) {
			t.Errorf("the consumer ends with %v", err)
		}
		w.expectMessages(w.join(10), "a", "b")
	})
}

// Unacknowledged messages that retention has removed are not redelivered.
func TestExpiredMessagesAreNotRedelivered(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newHarness(t, newFakeStream("a", "b", "c"), subscription.Config{})
		defer w.subscriptions.Close()
		c := w.join(3)
		w.expectMessages(c, "a", "b", "c")
		c.Leave(true)
		synctest.Wait()
		w.mu.Lock()
		w.dropped = 2
		w.mu.Unlock()
		w.expectMessages(w.join(3), "c/1")
	})
}

// Every message is eventually acknowledged or dead-lettered, whatever the consumers do and however often the location restarts.
func TestNothingIsLost(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { checkNothingIsLost(t, env.Seeded(seed)) })
		})
	}
}

func checkNothingIsLost(t *testing.T, r env.Rand) {
	l, done, total := newFakeStream(), map[string]bool{}, 0
	mode := subscription.Mode(env.Below(r, 4))
	for round := range 10 {
		w := newHarness(t, l, subscription.Config{Mode: mode, Window: 20, Timeout: time.Minute, Attempts: 5, Backoff: time.Second, MaxBackoff: time.Minute})
		c := w.join(1 + int(env.Below(r, 5)))
		for range env.Below(r, 30) {
			l.publish(Message{Payload: []byte(strconv.Itoa(total)), Key: []byte{byte('a' + env.Below(r, 3))}})
			total++
		}
		for {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			d, err := c.Next(ctx)
			cancel()
			if err != nil {
				break
			}
			switch n := env.Below(r, 10); {
			case n == 0 && round < 9:
				err = c.Fail(d.ID, time.Second)
			case n == 1 && round < 9: // never answered
			default:
				err = c.Done(d.ID)
				done[string(d.Payload)] = true
			}
			if err != nil {
				t.Fatal(err)
			}
			if env.Below(r, 40) == 0 && round < 9 {
				break
			}
		}
		c.Leave(env.Below(r, 2) == 0)
		w.subscriptions.Close()
	}
	for _, d := range l.deadLetters {
		done[d] = true
	}
	if len(done) != total {
		t.Errorf("%d of %d messages were acknowledged or are dead", len(done), total)
	}
}

// HasNext waits until the stream has been read for the consumer, so it does not miss an available message.
func TestHasNextWaitsForTheFirstRead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newHarness(t, newFakeStream("a", "b", "c"), subscription.Config{Mode: subscription.Shared, Attempts: 1})
		defer w.subscriptions.Close()
		for _, want := range []string{"a", "b", "c"} { // each previous message has become a dead letter
			c := w.join(1)
			if !c.HasNext(t.Context()) {
				t.Fatalf("HasNext is false, want %s", want)
			}
			w.expectMessages(c, want)
			c.Leave(true)
			synctest.Wait()
		}
		if c := w.join(1); c.HasNext(t.Context()) {
			t.Error("HasNext is true after the last message")
		}
	})
}

func TestWhileIdleSucceedsAfterLastConsumerLeaves(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newHarness(t, newFakeStream("a"), subscription.Config{})
		defer w.subscriptions.Close()
		c := w.join(1)
		if err := w.subscriptions.WhileIdle(t.Context(), "s", func() error { return nil }); !errors.Is(err, ErrBusy) {
			t.Errorf("with a consumer: %v", err)
		}
		c.Leave(false)
		if err := w.subscriptions.WhileIdle(t.Context(), "s", func() error { return nil }); err != nil {
			t.Errorf("without one: %v", err)
		}
	})
}

// Skipping filtered-out messages stores the position only rarely, while an acknowledgement stores it promptly.
func TestSkippedMessagesRarelyStoreThePosition(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newHarness(t, newFakeStream(), subscription.Config{})
		defer w.subscriptions.Close()
		w.config.Wanted = func(m *Message) bool { return string(m.Payload) == "wanted" }
		c := w.join(10)
		publishUnwanted := func() {
			w.publish(Message{Payload: []byte("other")})
			<-time.After(time.Second)
		}
		for range 150 {
			publishUnwanted()
		}
		if w.storeCalls > 4 {
			t.Errorf("%d positions were stored in 150 seconds", w.storeCalls)
		}
		before := w.storeCalls
		w.publish(Message{Payload: []byte("wanted")})
		d, err := c.Next(t.Context())
		if err == nil {
			err = c.Done(d.ID)
		}
		if err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Second)
		if w.storeCalls != before+1 {
			t.Errorf("%d positions were stored within a second of an acknowledgement", w.storeCalls-before)
		}
		publishUnwanted()
		if w.storeCalls != before+1 {
			t.Error("the position was stored at once for the next skipped message")
		}
	})
}

// A subscription with a filter delivers only the matching messages, and its position advances past the others.
func TestOnlyWantedMessages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newHarness(t, newFakeStream("no", "a", "no", "no", "b", "no"), subscription.Config{})
		defer w.subscriptions.Close()
		w.config.Wanted = func(m *Message) bool { return string(m.Payload) != "no" }
		c := w.join(10)
		ids := w.expectMessages(c, "a", "b")
		w.expectNoMessage(c)
		if err := c.Done(ids[1]); err != nil {
			t.Error(err)
		}
		c.Leave(false)
		synctest.Wait()
		w.publish(Message{Payload: []byte("no")}, Message{Payload: []byte("c")}, Message{Payload: []byte("no")})
		c = w.join(10)
		for _, id := range w.expectMessages(c, "a", "c") { // b is done
			if err := c.Done(id); err != nil {
				t.Error(err)
			}
		}
		c.Leave(false)
		synctest.Wait()
		if p, err := subscription.DecodePosition(w.position); err != nil || len(p.Left) > 0 || p.Upto != (subscription.ID{Number: 7, Index: 2}) {
			t.Errorf("the position is %+v (%v)", p, err)
		}
	})
}

// A consumer that joins while the subscription is shutting down after its last consumer gets a fresh Start, with its own filter.
func TestJoinDuringShutdownRestartsTheSubscription(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newHarness(t, newFakeStream(), subscription.Config{})
		defer w.subscriptions.Close()
		for _, wanted := range []string{"a", "b"} {
			w.config.Wanted = func(m *Message) bool { return string(m.Payload) == wanted }
			c := w.join(10)
			w.publish(Message{Payload: []byte(wanted)})
			w.expectMessages(c, wanted)
			c.Leave(false)
		}
	})
}

func TestRetryBackoffSurvivesWithoutConsumers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newHarness(t, newFakeStream("a"), subscription.Config{Mode: subscription.Shared, Backoff: time.Second, MaxBackoff: time.Minute})
		defer w.subscriptions.Close()
		begin := time.Now()
		var waited []time.Duration
		for len(waited) < 4 {
			c := w.join(1)
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			d, err := c.Next(ctx)
			cancel()
			if err != nil {
				c.Leave(false)
				continue
			}
			waited = append(waited, time.Since(begin).Round(time.Second))
			begin = time.Now()
			c.Lease(time.Minute)
			if err := errors.Join(c.Fail(d.ID, 0), c.Flush(t.Context())); err != nil {
				t.Fatal(err)
			}
		}
		if want := []time.Duration{0, time.Second, 2 * time.Second, 4 * time.Second}; !slices.Equal(waited, want) {
			t.Errorf("delivered after %v, want %v", waited, want)
		}
	})
}
