package client

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"
)

// A "home" is the one location that may write a document, and "rights" are a location's escrow share of a bounded counter. If
// such a location is unreachable, the client retries only if Config.Deadline is set.
func TestRetriesEndWithTheDeadline(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name              string
		num               int
		deadline, timeout time.Duration
		tries             int
	}{
		{"a home is unreachable", numHomeUnreachable, 0, time.Hour, 1},
		{"rights are unreachable", numRightsUnreachable, 0, time.Hour, 1},
		{"the caller waits for the home", numHomeUnreachable, time.Hour, time.Hour, 5},
		{"the pause outlasts the deadline", numOverloaded, 9 * time.Second, time.Hour, 1},
		{"the pause outlasts the context", numOverloaded, 0, 9 * time.Second, 1},
	} {
		var mu sync.Mutex
		var deadlines []time.Duration
		client, _ := serve(t, Config{Deadline: c.deadline}, func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			defer mu.Unlock()
			d, _ := time.ParseDuration(r.Header.Get("Selvedge-Deadline"))
			deadlines = append(deadlines, d)
			w.Header().Set("Retry-After", "10")
			answer(w, http.StatusServiceUnavailable, fmt.Sprintf(`{"error":true,"errorNum":%d}`, c.num))
		})
		ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
		err := client.Truncate(ctx, "c")
		cancel()
		mu.Lock()
		if NumOf(err) != c.num || len(deadlines) != c.tries || c.tries > 1 && deadlines[1] > c.deadline-10*time.Second {
			t.Errorf("%s: %v after tries with the deadlines %v, want %d tries", c.name, err, deadlines, c.tries)
		}
		mu.Unlock()
	}
}

// A change feed fails over after a 502 from a proxy. A consumer continues after a 502, 503 or 504 from one.
func TestFeedsAndConsumersSurviveBadGateway(t *testing.T) {
	t.Parallel()
	c, fra, syd, _, _ := newFailoverClient(t, Config{})
	fra.setHandler(replyWithError(502, 0, ""))
	syd.setHandler(replyWithError(403, NumForbidden, ""))
	if _, err := c.Changes(FeedConfig{}).Next(t.Context()); NumOf(err) != NumForbidden {
		t.Errorf("the feed did not reach the second location: %v", err)
	}
	for _, status := range []int{502, 503, 504} {
		if err := c.pauseIfTransient(t.Context(), errorFrom(status, nil)); err != nil {
			t.Errorf("a consumer ends with %v", err)
		}
	}
}

func TestEmptyNameSelectsNoOtherRoute(t *testing.T) {
	t.Parallel()
	c, _ := serve(t, Config{}, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/_fabric/_system/_api/document/c/.." {
			t.Errorf("the client sent %s %s", r.Method, r.URL)
		}
		replyOK(w, r)
	})
	if _, err := c.Update(t.Context(), "c", "", []Meta{{Key: "other"}}, WriteOptions{}); NumOf(err) != NumBadParameter {
		t.Errorf("an empty key: %v", err)
	}
	if _, err := c.KVDelete(t.Context(), "", "a"); NumOf(err) != NumBadParameter {
		t.Errorf("an empty collection name: %v", err)
	}
	if _, err := c.Remove(t.Context(), "c", "..", WriteOptions{}); err != nil {
		t.Errorf("a key of dots: %v", err)
	}
}

func TestWriteStaysInDoubtWhenItsRetryIsUnauthorized(t *testing.T) {
	t.Parallel()
	for want, first := range map[int]func(http.ResponseWriter){
		504: func(w http.ResponseWriter) {
			answer(w, 504, fmt.Sprintf(`{"error":true,"errorNum":%d}`, numDeadlineExceeded))
		},
		0: func(http.ResponseWriter) { panic(http.ErrAbortHandler) },
	} {
		var tries atomic.Int32
		c, _ := serve(t, Config{}, func(w http.ResponseWriter, _ *http.Request) {
			if tries.Add(1) == 1 {
				first(w)
				return
			}
			answer(w, http.StatusUnauthorized, `{"error":true,"errorNum":11}`)
		})
		if _, err := c.Remove(t.Context(), "c", "k", WriteOptions{}); err == nil || StatusOf(err) != want || tries.Load() != 2 {
			t.Errorf("status %d, then 401: %v after %d tries", want, err, tries.Load())
		}
	}
}

func TestWriteStaysInDoubtAfterABadGateway(t *testing.T) {
	t.Parallel()
	for retried, want := range map[int]int{403: 502, 409: 409} {
		var tries atomic.Int32
		c, _ := serve(t, Config{}, func(w http.ResponseWriter, _ *http.Request) {
			if tries.Add(1) == 1 {
				answer(w, http.StatusBadGateway, "")
				return
			}
			answer(w, retried, `{"error":true,"errorNum":11}`)
		})
		if _, err := c.Remove(t.Context(), "c", "k", WriteOptions{}); StatusOf(err) != want || tries.Load() != 2 {
			t.Errorf("502, then %d: %v after %d tries", retried, err, tries.Load())
		}
	}
}

func TestTruncatedErrorIsValidUTF8(t *testing.T) {
	t.Parallel()
	if err := errorFrom(502, []byte("a"+strings.Repeat("é", maxErrorText))); !utf8.ValidString(err.Message) {
		t.Errorf("message %q", err.Message)
	}
}
