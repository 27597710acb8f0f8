package trigger_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/compute/faults"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// receiver is an HTTP server that records request headers. It answers the first request to /seconds and to /date with 429 and Retry-After.
type receiver struct {
	*httptest.Server
	mu      sync.Mutex
	headers map[string][]http.Header // by path
}

func newReceiver(t *testing.T) *receiver {
	r := &receiver{headers: map[string][]http.Header{}}
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		r.mu.Lock()
		defer r.mu.Unlock()
		w.Header().Set("Connection", "close") // an idle connection would keep virtual time from passing
		w.Header().Set("Date", "Sun, 06 Nov 1994 08:00:00 GMT")
		wait := map[string]string{"/seconds": "120", "/date": "Sun, 06 Nov 1994 08:03:00 GMT"}[q.URL.Path]
		if r.headers[q.URL.Path] = append(r.headers[q.URL.Path], q.Header); wait != "" && len(r.headers[q.URL.Path]) == 1 {
			w.Header().Set("Retry-After", wait)
			w.WriteHeader(http.StatusTooManyRequests)
		}
	}))
	t.Cleanup(r.Close)
	return r
}

// headerValues returns one header of each request for a path.
func (r *receiver) headerValues(path, header string) (out []string) {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, h := range r.headers[path] {
		out = append(out, h.Get(header))
	}
	return out
}

// deploy deploys the function notify, whose event has a path and the options of a request.
func (r *receiver) deploy(l *location) {
	l.check(functions.Of(l.service).SetSecret(l.Context(), l.rootCall(), "key", "hunter2"))
	d := functions.DeployRequest{Name: "notify", Hosts: []string{strings.TrimPrefix(r.URL, "http://")}, Secrets: []string{"key"}}
	l.deploy(d, func(event value.Value, ask func(string, ...string)) error {
		ask("request", strconv.Quote(r.URL+field(event, "path").Str()), event.Without("path").String())
		return nil
	})
}

func TestRetryAfterSurvivesARestart(t *testing.T) {
	t.Parallel()
	r := newReceiver(t)
	inLocation(t, func(l *location) {
		expect := func(after time.Duration, want string) {
			l.Helper()
			time.Sleep(after)
			if got := fmt.Sprint(len(r.headerValues("/seconds", "")), len(r.headerValues("/date", "")), len(r.headerValues("/free", ""))); got != want {
				l.Fatalf("the paths have got %s requests, want %s", got, want)
			}
		}
		r.deploy(l)
		l.check(errors.Join(l.call("notify", `{"path":"/seconds","sign":"key"}`), l.call("notify", `{"path":"/date","headers":{"idempotency-key":"order 17"}}`)))
		expect(10*time.Second, "1 1 0")
		l.check(l.call("notify", `{"path":"/free"}`))
		expect(10*time.Second, "1 1 1")

		l.stop()
		l.streams.Stop()
		l.streams = partition.Start(partition.Config{Clock: env.RealClock(), Rand: env.Real().Rand})
		defer l.streams.Stop()
		l.start()
		defer l.stop()
		expect(99*time.Second, "1 1 1")
		expect(10*time.Second, "2 1 1")
		expect(time.Minute, "2 2 1")

		keys, ids, times := r.headerValues("/seconds", "Idempotency-Key"), r.headerValues("/seconds", "webhook-id"), r.headerValues("/seconds", "webhook-timestamp")
		if own := r.headerValues("/date", "Idempotency-Key"); keys[0] != keys[1] || !slices.Equal(own, []string{"order 17", "order 17"}) {
			l.Errorf("the generated keys are %q, and the function's are %q", keys, own)
		}
		if ids[0] != ids[1] || times[0] >= times[1] || r.headerValues("/seconds", "webhook-signature")[1] != requests.Signature("hunter2", ids[1], times[1], nil) {
			l.Errorf("the attempts have the ids %q and the timestamps %q, or the second has a wrong signature", ids, times)
		}
		if list, err := l.worker("notify").Deliveries(l.Context()); err != nil || len(list) != 5 || list[0].Attempt != 2 || list[0].Status != 200 || list[4].Status != 429 {
			l.Errorf("the deliveries are %v, %v", list, err)
		}
	})
}

// worker returns the API for a function's deliveries and faults (dead letters).
func (l *location) worker(name string) api.Worker {
	return functions.Worker(l.service, l.rootCall(), name)
}

func (l *location) expectRetry(name, until string, want faults.Result) {
	l.Helper()
	if got, err := l.worker(name).RetryFaults(l.Context(), faults.Range{Until: until}); err != nil || got != want {
		l.Fatalf("the retry gives %+v, %v, want %+v", got, err, want)
	}
}

func TestFaultsAreRetriedOnce(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		var limit atomic.Int64
		l.deploy(functions.DeployRequest{Name: "copy", Stream: "in", Attempts: 1}, func(event value.Value, ask func(string, ...string)) error {
			n := int64(len(field(event, "value").Str()))
			ask("publish", `"out"`, fmt.Sprint(n), "{}")
			if n > limit.Load() {
				return errors.New("too long")
			}
			return nil
		})
		l.expectRetry("copy", "", faults.Result{})
		large := l.service.Limits().Streams.MessageBytes - 2 // too large to be copied into its fault
		l.publish("in", `"a"`, `"bb"`, `"`+strings.Repeat("x", large)+`"`)
		time.Sleep(2 * time.Second)
		l.publish("copy-faults", `{"function":"copy","event":{"stream":"other"}}`, `{"pipeline":"copy"}`)
		limit.Store(1)
		l.expectRetry("copy", "", faults.Result{Retried: 1, Failed: 2, Skipped: 1})
		l.expect("out", "1")
		limit.Store(int64(large))
		l.expectRetry("copy", "", faults.Result{Retried: 2})
		l.expectRetry("copy", "", faults.Result{})
		l.expect("out", fmt.Sprint("1 2 ", large))
		if n := len(l.messages("in")); n != 3 {
			l.Errorf("other readers of the stream see %d messages, want 3", n)
		}
	})
}

// TestRetryOfManyFaultsEnds has more faults than one call takes, and a fault that arrives during the run.
func TestRetryOfManyFaultsEnds(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		l.deploy(functions.DeployRequest{Name: "copy", Stream: "in"}, copyToOut)
		const unusable = `{"function":"copy"}`
		l.publish("copy-faults", slices.Repeat([]string{unusable}, 1500)...)
		first, err := l.worker("copy").RetryFaults(l.Context(), faults.Range{})
		if err != nil || first.Skipped != 1000 || first.Until == "" {
			l.Fatalf("the first call gives %+v, %v", first, err)
		}
		l.publish("copy-faults", unusable)
		l.expectRetry("copy", first.Until, faults.Result{Skipped: 500})
		l.expectRetry("copy", "", faults.Result{Skipped: 1})
	})
}

// A retry skips a fault from before Range.Since, and an exact copy of a fault that a client has published. It retries only the original.
func TestRetrySkipsCopiedAndEarlyFaults(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		var fixed atomic.Bool
		l.deploy(functions.DeployRequest{Name: "copy", Stream: "in", Attempts: 1}, func(event value.Value, ask func(string, ...string)) error {
			if !fixed.Load() {
				return errors.New("not yet")
			}
			ask("publish", `"out"`, field(event, "value").String(), "{}")
			return nil
		})
		l.publish("in", "1")
		l.check(env.Sleep(l.Context(), env.RealClock(), 2*time.Second))
		since := l.service.Now()
		l.publish("in", "2")
		l.check(env.Sleep(l.Context(), env.RealClock(), 2*time.Second))
		l.publish("copy-faults", l.messages("copy-faults")[1])
		got, err := l.worker("copy").RetryFaults(l.Context(), faults.Range{Since: since})
		if want := (faults.Result{Failed: 1, Skipped: 2, Unmarked: 1}); err != nil || got != want {
			l.Fatalf("the retry gives %+v, %v, want %+v", got, err, want)
		}
		fixed.Store(true)
		l.expectRetry("copy", "", faults.Result{Retried: 1})
		l.expect("out", "2")
	})
}
