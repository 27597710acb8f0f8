package trigger_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// A message that fails all its attempts goes to the function's fault (dead-letter) stream, and the others are handled once.
func TestFailingMessageBecomesFault(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		l.publish("in", "0") // precedes the deployment
		l.deploy(functions.DeployRequest{Name: "copy", Stream: "in", Attempts: 3}, func(event value.Value, ask func(string, ...string)) error {
			if err := copyToOut(event, ask); field(event, "value").String() != "5" {
				return err
			}
			return errors.New("not five")
		})
		l.publish("in", "1", "2", "3", "4", "5", "6", "7", "8")
		time.Sleep(time.Minute)
		l.expect("out", "1 2 3 4 6 7 8")
		l.expectOne("copy-faults", "not five", `"attempt":3`, `"value":5`, `"function":"copy"`)
	})
}

func TestLocalStream(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		l.createStream(api.StreamInfo{Name: "here", Local: true})
		l.deploy(functions.DeployRequest{Name: "copy", Stream: "here"}, copyToOut)
		l.publish("here", "7", `"hello"`)
		time.Sleep(time.Second)
		l.expect("out", `7 "hello"`)
	})
}

// The versions of a function share one position in their stream. Messages are skipped only while the active version has no stream.
func TestVersionsShareTheirStream(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		for i, stream := range []string{"in", "in", ""} {
			l.deploy(functions.DeployRequest{Name: "copy", Source: "version " + strconv.Itoa(i), Stream: stream}, copyToOut)
			l.publish("in", strconv.Itoa(i+1))
			time.Sleep(time.Second)
		}
		_, err := functions.Of(l.service).RollBack(l.Context(), l.rootCall(), "copy", "")
		l.check(err)
		l.publish("in", "4")
		time.Sleep(time.Second)
		l.expect("out", "1 2 4")
	})
}

func TestDropRemovesTheSubscription(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		expect := func(want int) {
			l.Helper()
			time.Sleep(time.Minute)
			got, err := api.StreamsOf(l.service).Subscriptions(l.Context(), l.rootCall(), "in")
			if l.check(err); len(got) != want {
				l.Fatalf("the stream has %d subscriptions, want %d", len(got), want)
			}
		}
		for _, name := range []string{"a", "b", "c"} {
			l.deploy(functions.DeployRequest{Name: name, Stream: "in"}, copyToOut)
		}
		expect(3)
		l.check(functions.Of(l.service).Drop(l.Context(), l.rootCall(), "a"))
		expect(2)
		l.stop()
		l.check(functions.Of(l.service).Drop(l.Context(), l.rootCall(), "b"))
		expect(2)
		l.start()
		expect(1)
	})
}

func TestSelfTriggeringFunctionStopsAtDepthLimit(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		l.deploy(functions.DeployRequest{Name: "echo", Stream: "in", Attempts: 1}, func(event value.Value, ask func(string, ...string)) error {
			n, _ := field(event, "value").Int64()
			ask("publish", `"in"`, fmt.Sprint(n+1), "{}")
			return nil
		})
		l.publish("in", "0")
		time.Sleep(time.Minute)
		l.expectOne("echo-faults", "end the loop", `"value":16`)
	})
}

// TestNoCallWhileWritesAreRefused refuses writes before a trigger pulls, and while its pull waits.
func TestNoCallWhileWritesAreRefused(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		calls := make(chan struct{}, 100)
		l.deploy(functions.DeployRequest{Name: "count", Stream: "in"}, func(value.Value, func(string, ...string)) error { calls <- struct{}{}; return nil })
		for before, pulling := range []bool{true, false} {
			time.Sleep(time.Second)
			if !pulling {
				l.stop()
			}
			_, err := api.StreamsOf(l.service).Publish(l.Context(), l.rootCall(), "in", []api.StreamMessage{{Payload: []byte("1"), Due: l.service.Now() + 1000}})
			l.check(err)
			synctest.Wait()
			if l.fabric.RefuseWrites("test", "not now"); !pulling {
				l.start()
			}
			if time.Sleep(time.Minute); len(calls) != before {
				l.Fatalf("pulling %v: the function ran for a message that it cannot acknowledge", pulling)
			}
			l.fabric.AllowWrites("test")
			if time.Sleep(time.Minute); len(calls) != before+1 {
				l.Fatalf("pulling %v: %d calls, want %d", pulling, len(calls), before+1)
			}
		}
	})
}

// TestSchedule checks that each scheduled time fires once. Of the times missed during a stop, only the latest fires.
func TestSchedule(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		start := l.service.Now() // virtual time starts at midnight
		l.deploy(functions.DeployRequest{Name: "clock", Schedule: "every 1m"}, func(event value.Value, ask func(string, ...string)) error {
			at, _ := field(field(event, "value"), "scheduledAt").Int64()
			ask("publish", `"out"`, fmt.Sprint(float64(at-start)/60_000), "{}")
			return nil
		})
		time.Sleep(3*time.Minute + 30*time.Second)
		l.expect("out", "1 2 3")
		l.stop()
		time.Sleep(3 * time.Minute)
		l.start()
		time.Sleep(time.Minute)
		l.expect("out", "1 2 3 6 7")
	})
}

func TestTimersFireOnceWhenDue(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		l.deploy(functions.DeployRequest{Name: "remind", Source: "uses timers"}, func(event value.Value, ask func(string, ...string)) error {
			if field(event, "stream").Str() == "remind-timers" {
				return copyToOut(event, ask)
			}
			ask("timers.after", event.String(), event.String())
			return nil
		})
		l.check(l.call("remind", "60000"))
		l.check(l.call("remind", "30000"))
		time.Sleep(29 * time.Second)
		l.expect("out", "")
		time.Sleep(2 * time.Second)
		l.expect("out", "30000")
		l.stop()
		l.start()
		time.Sleep(2 * time.Minute)
		l.expect("out", "30000 60000")
	})
}

func TestLogsAndMetricsArePublished(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		logEvent := func(event value.Value, ask func(string, ...string)) error { ask("log", event.String()); return nil }
		l.deploy(functions.DeployRequest{Name: "greet"}, logEvent)
		l.check(l.call("greet", "1"))
		l.createStream(api.StreamInfo{Name: "function-metrics"})
		l.expectOne("function-metrics", `{"calls":1,"failed":0,"function":"greet","location":"fra","ms":`)

		l.createStream(api.StreamInfo{Name: "function-logs"})
		l.expectOne("function-logs", `"function":"greet","level":"info","location":"fra","text":"1"`)
		l.deploy(functions.DeployRequest{Name: "watch", Stream: "function-logs"}, logEvent)
		l.stop()
		l.start()
		l.check(l.call("greet", "2"))
		time.Sleep(time.Minute)
		if got := l.messages("function-logs"); len(got) != 2 || !strings.Contains(got[1], `"text":"2"`) {
			l.Errorf("the published log is %s, want the two lines of greet", got)
		}
	})
}

// An HTTP request is retried after 503 even beyond the function's limit of attempts. After 404 it becomes a fault at once.
func TestRequestsAreRepeated(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	keys := map[string][]string{} // by path
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		w.Header().Set("Connection", "close") // an idle connection would keep virtual time from passing
		if keys[r.URL.Path] = append(keys[r.URL.Path], r.Header.Get("Idempotency-Key")); r.URL.Path == "/refuses" {
			w.WriteHeader(http.StatusNotFound)
		} else if len(keys[r.URL.Path]) < 7 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		_, _ = io.WriteString(w, "42")
	}))
	t.Cleanup(server.Close)
	inLocation(t, func(l *location) {
		l.deploy(functions.DeployRequest{Name: "notify", Hosts: []string{strings.TrimPrefix(server.URL, "http://")}}, func(event value.Value, ask func(string, ...string)) error {
			ask("request", strconv.Quote(server.URL+field(event, "path").Str()), event.Without("path").String())
			return nil
		})
		l.check(errors.Join(l.call("notify", `{"path":"/slow","reply":"out"}`), l.call("notify", `{"path":"/refuses"}`)))
		time.Sleep(2 * time.Minute)
		l.expect("out", `{"status":200,"url":"`+server.URL+`/slow","value":42}`)
		l.expectOne("notify-faults", "404", `"attempt":1,`)
		if counts := l.service.Compute.Log("demo", api.SystemFabric).Counts("notify"); counts.Failing || counts.Failed != 7 {
			l.Errorf("after the last request was delivered, the function has %+v", counts)
		}
	})
	mu.Lock()
	defer mu.Unlock()
	for path, want := range map[string]int{"/slow": 7, "/refuses": 1} {
		if got := len(keys[path]); got != want || len(slices.Compact(keys[path])) != 1 {
			t.Errorf("%s got %d requests, want %d with one idempotency key", path, got, want)
		}
	}
}

// A failed message that is too large to be copied into its fault still gets one, with its id.
func TestFaultOfLargeMessage(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		l.deploy(functions.DeployRequest{Name: "copy", Stream: "in", Attempts: 1}, func(event value.Value, ask func(string, ...string)) error {
			if field(event, "value").Kind() == value.KindString {
				return errors.New("no number")
			}
			return copyToOut(event, ask)
		})
		l.publish("in", `"`+strings.Repeat("x", l.service.Limits().Streams.MessageBytes-2)+`"`, "1")
		time.Sleep(2 * time.Second)
		l.expect("out", "1")
		l.expectOne("copy-faults", "no number", "too large", `"id":"`)
	})
}

// The second pull has 2 and 3, and the subscription has read 4 and 5 ahead.
func TestPurgedMessagesAreNotHandled(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		var handled []string
		paused, resume := make(chan struct{}), make(chan struct{})
		l.deploy(functions.DeployRequest{Name: "slow", Stream: "in", Action: true}, func(event value.Value, _ func(string, ...string)) error {
			if handled = append(handled, field(event, "value").String()); len(handled) == 2 {
				close(paused)
				<-resume
			}
			return nil
		})
		l.publish("in", "1", "2", "3", "4", "5")
		<-paused
		in, _ := l.fabric.FindStream("in")
		l.check(fabric.PurgeMessages(map[string]fabric.MessageSelector{in.ID(): func(_ clock.Stamp, m *codec.Message) []string {
			if strings.Contains("34", string(m.Payload)) {
				return []string{"mark"}
			}
			return nil
		}}).Run(l.Context(), l.fabric))
		close(resume)
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := strings.Join(handled, " "); got != "1 2 5" {
			l.Errorf("handled %s, want 1 2 5", got)
		}
	})
}
