package client

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// If the transaction of one message is refused, only that message fails. The rest of its batch is still handled.
func TestConsumeOnce(t *testing.T) {
	t.Parallel()
	var done, failed []string
	pulls := 0
	c, _ := serve(t, Config{}, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch {
		case strings.HasSuffix(r.URL.Path, "/pull"):
			if pulls++; pulls > 1 {
				answer(w, 404, `{"error":true,"code":404,"errorNum":30061,"errorMessage":"gone"}`)
				return
			}
			answer(w, 200, `{"lease":"7","result":[{"id":"a","value":1},{"id":"b","value":2},{"id":"c","value":3},{"id":"d","value":4}]}`)
		case strings.HasSuffix(r.URL.Path, "/ack"):
			var request struct{ Failed []string }
			if err := json.Unmarshal(body, &request); err != nil {
				t.Error(err)
			}
			failed = append(failed, request.Failed...)
			answer(w, 200, `{}`)
		default:
			var request struct{ Operations []Operation }
			if err := json.Unmarshal(body, &request); err != nil {
				t.Error(err)
			}
			last := request.Operations[len(request.Operations)-1]
			if last.Op != "ack" || last.Lease != "7" || len(last.IDs) != len(request.Operations)-1 {
				t.Errorf("committed %s", body)
			}
			if strings.Contains(string(body), `"key":"3"`) {
				answer(w, 409, `{"error":true,"code":409,"errorNum":1210,"errorMessage":"taken"}`)
				return
			}
			done = append(done, last.IDs...)
			answer(w, 202, `{"result":[]}`)
		}
	})
	err := c.Stream("s").ConsumeOnce(t.Context(), "work", func(m StreamMessage) ([]Operation, error) {
		if string(m.Value) == "4" {
			return nil, errors.New("not this one")
		}
		return []Operation{{Op: "insert", Collection: "c", Key: string(m.Value)}}, nil
	})
	if NumOf(err) != 30061 || !slices.Equal(done, []string{"a", "b"}) || !slices.Equal(failed, []string{"d", "c"}) {
		t.Errorf("done %q, failed %q, ended with %v", done, failed, err)
	}
}

// inMemoryTransport answers requests without a network.
type inMemoryTransport http.HandlerFunc

func (f inMemoryTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	f(w, r)
	return w.Result(), nil
}

// TestConsumeExtendsLeaseForSlowHandler checks that a consumer extends its lease while a slow handler runs.
func TestConsumeExtendsLeaseForSlowHandler(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var until time.Time // when the lease ends
		pulls, done := 0, false
		var mu sync.Mutex // the last extension and the acknowledgement come at the same moment
		c, err := New(Config{HTTP: &http.Client{Transport: inMemoryTransport(func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			defer mu.Unlock()
			switch _, verb, _ := strings.Cut(r.URL.Path, "/subscriptions/work/"); verb {
			case "pull":
				if pulls++; pulls > 1 {
					answer(w, 404, `{"error":true,"code":404,"errorNum":30061,"errorMessage":"gone"}`)
					return
				}
				until = time.Now().Add(time.Minute)
				answer(w, 200, `{"lease":"7","result":[{"id":"a","value":1}]}`)
			case "extend":
				var request struct {
					Lease   string
					Seconds int
				}
				if err := json.NewDecoder(r.Body).Decode(&request); err != nil || request.Lease != "7" || time.Now().After(until) {
					t.Errorf("%+v at %s, %v", request, time.Now(), err)
				}
				until = time.Now().Add(time.Duration(request.Seconds) * time.Second)
				answer(w, 200, `{"result":true}`)
			case "ack":
				done = time.Now().Before(until)
				answer(w, 200, `{"result":true}`)
			default:
				t.Errorf("unexpected %s", r.URL)
			}
		})}})
		if err != nil {
			t.Fatal(err)
		}
		err = c.Stream("s").Consume(t.Context(), "work", func(StreamMessage) error { time.Sleep(time.Hour); return nil })
		if NumOf(err) != 30061 || !done {
			t.Errorf("acknowledged in time: %t; ended with %v", done, err)
		}
	})
}

// TestSubscriptionsStayAtTheFirstLocation checks that calls on a local subscription never fail over. Another location's
// subscription of the same name would deliver the messages again.
func TestSubscriptionsStayAtTheFirstLocation(t *testing.T) {
	t.Parallel()
	c, fra, syd, _, _ := newFailoverClient(t, Config{})
	s := c.Stream("s")
	nothing := func(StreamMessage) ([]Operation, error) { return nil, nil }
	for name, do := range map[string]func() error{
		"consume":     func() error { return s.Consume(t.Context(), "work", func(StreamMessage) error { return nil }) },
		"consumeOnce": func() error { return s.ConsumeOnce(t.Context(), "work", nothing) },
		"subscribe":   func() error { return s.Subscribe(t.Context(), SubscriptionInfo{Name: "work"}, "") },
		"acknowledge": func() error { return s.Acknowledge(t.Context(), "work", "7", []string{"a"}, nil) },
		"release":     func() error { return s.Release(t.Context(), "work", "7", []string{"a"}) },
		"atomic": func() error {
			_, err := c.Atomic(t.Context(), []Operation{{Op: "ack", Stream: "s", Subscription: "work", Lease: "7", IDs: []string{"a"}}}, WriteOptions{})
			return err
		},
	} {
		unavailable := true
		fra.setHandler(func(w http.ResponseWriter, r *http.Request) {
			if unavailable {
				unavailable = false
				replyWithError(503, numShuttingDown, "")(w, r)
				return
			}
			replyWithError(404, 30061, "")(w, r)
		})
		if err := do(); NumOf(err) != 30061 {
			t.Errorf("%s: %v", name, err)
		}
		if calls := syd.takeCalls(); calls != "" {
			t.Errorf("%s failed over to the other location: %s", name, calls)
		}
	}
}

// TestConsumeReleasesUnhandledMessages uses a slow handler and then cancels the context. Messages that have not reached the handler are
// released, and an expired lease does not stop the consumer.
func TestConsumeReleasesUnhandledMessages(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var answers []string
	c, _ := serve(t, Config{}, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/pull") {
			answer(w, 200, `{"lease":"7","result":[{"id":"a"},{"id":"b"},{"id":"c"}]}`)
			return
		}
		body, _ := io.ReadAll(r.Body)
		answers = append(answers, string(body))
		replyWithError(409, numMessageNotHeld, "")(w, r)
	})
	clock := &manualClock{Clock: env.RealClock()}
	c.machine.Clock = clock
	handled := 0
	err := c.Stream("s").Consume(ctx, "work", func(StreamMessage) error {
		if handled++; handled == 3 {
			cancel()
		}
		clock.now.Add(int64(consumeLease / 4))
		return nil
	})
	want := []string{`{"failed":[],"ids":["a","b"],"lease":"7","released":["c"]}`, `{"failed":[],"ids":["a"],"lease":"7","released":["b","c"]}`}
	if !errors.Is(err, context.Canceled) || !slices.Equal(answers, want) {
		t.Errorf("ended with %v after %q", err, answers)
	}
}

func TestConsumeOnceFailsUnencodableMessageAlone(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var done, failed []string
	c, _ := serve(t, Config{}, func(w http.ResponseWriter, r *http.Request) {
		var request struct {
			Failed     []string
			Operations []Operation
		}
		_ = json.NewDecoder(r.Body).Decode(&request)
		failed = append(failed, request.Failed...)
		for _, o := range request.Operations {
			done = append(done, o.IDs...)
		}
		answer(w, 200, `{"lease":"7","result":[{"id":"a"},{"id":"b"},{"id":"c"}]}`)
	})
	err := c.Stream("s").ConsumeOnce(ctx, "work", func(m StreamMessage) ([]Operation, error) {
		document := map[string]any{}
		switch m.ID {
		case "b":
			document["n"] = math.NaN()
		case "c":
			cancel()
		}
		return []Operation{{Op: "insert", Collection: "c", Document: document}}, nil
	})
	if !slices.Equal(done, []string{"a", "c"}) || !slices.Equal(failed, []string{"b"}) {
		t.Errorf("done %q, failed %q, ended with %v", done, failed, err)
	}
}
