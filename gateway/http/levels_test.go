package http_test

import (
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// A write at the consistency level stable waits until all locations have it. If that times out, the error says that the write
// is committed nonetheless.
func TestStableWriteIsCommitted(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.loseSyd()
		for _, c := range []struct {
			method, path string
			committed    bool
		}{{"POST", "/document/c", true}, {"GET", "/document/c/a", false}} {
			v := w.bad(504, 30004, c.method, base+c.path, `{"_key":"a"}`, "Selvedge-Consistency", "stable")
			if text := field(t, v, "errorMessage").Str(); strings.Contains(text, "is committed") != c.committed {
				t.Errorf("%s: %s", c.method, text)
			}
		}
	})
}

// Rechecking the credential of an open feed (request.again) must not repeat the feed's initial wait for other locations.
func TestFeedRecheckDoesNotWaitForOtherLocations(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		q, err := w.server.BeginFeed(t.Context(), api.Envelope{Authorization: "apikey " + rootKey, Consistency: "bounded=500ms"})
		w.must(err)
		w.loseSyd()
		w.planet.Pass(time.Minute)
		if err := q.Recheck(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// Wrong passwords from a caller's address throttle new requests, but do not end the caller's open feed.
func TestFeedSurvivesPasswordThrottling(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		withPassword := func(password string) api.Envelope {
			return api.Envelope{Address: "192.0.2.1", Authorization: "Basic " + base64.StdEncoding.EncodeToString([]byte("other/root:"+password))}
		}
		q, err := w.server.BeginFeed(t.Context(), withPassword("other's"))
		w.must(err)
		for i := range 11 {
			var call api.Call
			guess := withPassword("wrong")
			if err := w.server.Service().Begin(t.Context(), &call, &guess); (api.AsError(err).Code == api.PasswordLimit) != (i == 10) {
				t.Errorf("guess %d: %v", i, err)
			}
		}
		if err := q.Recheck(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
