package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// idleInput calls a function when it is read, and then reports the end of the input.
type idleInput func()

func (wait idleInput) Read([]byte) (int, error) {
	wait()
	return 0, io.EOF
}

func TestPublishFromOpenInput(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		text           string
		interruptFirst bool // otherwise the interrupt comes during the first request
	}{
		"idle":        {"1\n", false},
		"interrupted": {"whole\npart", true},
		"UTF-16":      {"\xff\xfea\x00\n\x00b\x00", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			var published atomic.Int64
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				var messages []any
				_ = json.NewDecoder(r.Body).Decode(&messages)
				published.Add(int64(len(messages)))
				interrupt()
				_, _ = io.WriteString(w, `{}`)
			}))
			defer server.Close()
			in := io.MultiReader(strings.NewReader(c.text), idleInput(func() {
				if c.interruptFirst {
					interrupt()
				}
				select {
				case <-t.Context().Done():
				case <-time.After(20 * time.Second):
					t.Error("the command waits for the end of its input")
				}
			}))
			var out strings.Builder
			code := run(ctx, []string{"stream", "publish", "s", "--url", server.URL}, in, &out, &out, nil)
			if code != exitFailed || published.Load() != 1 || !strings.Contains(out.String(), "after 1 messages: interrupted") {
				t.Errorf("exit code %d, %d published: %s", code, published.Load(), &out)
			}
		})
	}
}

func TestInterruptJustAfterTheEndOfInput(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for delay, want := range map[time.Duration]string{time.Millisecond: "whole", time.Hour: "whole part"} {
			ctx, cancel := context.WithTimeout(t.Context(), delay)
			var got []string
			err := forEachLineBatch(ctx, strings.NewReader("whole\npart"), func(_ context.Context, lines []string) error {
				got = append(got, lines...)
				return nil
			})
			cancel()
			if strings.Join(got, " ") != want || errors.Is(err, errInterrupted) != (want == "whole") {
				t.Errorf("interrupt after %v: %q, %v", delay, got, err)
			}
		}
	})
}

func TestStreamKeepReportsBothChanges(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{}`) }))
	defer server.Close()
	runWith(t, "", nil, "stream", "keep", "s", "30d", "--compact", "--url", server.URL).want(t, exitDone, "for 30d and keeps the last")
}
