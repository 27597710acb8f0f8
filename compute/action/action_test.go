package action

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
)

func config(tenant, id string) Config {
	return Config{Tenant: tenant, ID: id, Clock: env.RealClock(), Wait: func(_ context.Context, wait func()) { wait() }}
}

func start(ctx context.Context, t *testing.T, r *Registry, c Config) *Call {
	t.Helper()
	call, err := r.Begin(ctx, c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(call.Close)
	return call
}

// TestIDIsStable pins how ids are derived: a retry at a location that runs another version must get the same id.
func TestIDIsStable(t *testing.T) {
	t.Parallel()
	if got := ID("a", "b"); got != "6a870fc7-816a-8268-b169-a4b6c225bf8b" {
		t.Error(got)
	}
}

func TestLimitsArePerTenant(t *testing.T) {
	t.Parallel()
	var r Registry
	t.Cleanup(func() {
		if r.bytes+len(r.calls)+len(r.tenants) != 0 {
			t.Errorf("%d bytes and the tenants %v are left", r.bytes, r.tenants)
		}
	})
	var calls []*Call
	for i := range MaxCalls {
		calls = append(calls, start(t.Context(), t, &r, config("a", fmt.Sprint(i))))
	}
	if _, err := r.Begin(t.Context(), config("a", "more")); err == nil || errcode.From(err).Code != errcode.Overloaded {
		t.Errorf("one call too many: %v", err)
	}
	for i, c := range []*Call{calls[0], calls[1], start(t.Context(), t, &r, config("b", "other"))} {
		c.Ask(quickjs.AskMemory, fmt.Appendf(nil, `[{"bytes":%d}]`, MaxBytes))
		if err := c.Finish(nil); (err != nil) != (i == 1) {
			t.Errorf("call %d: %v", i, err)
		}
	}
}

func TestRepeatWaitsForRunningCall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var r Registry
		began := make(chan *Call, 2)
		for range 2 {
			go func() {
				c, _ := r.Begin(t.Context(), config("a", "same"))
				began <- c
			}()
		}
		for range 2 {
			if synctest.Wait(); len(began) != 1 {
				t.Fatalf("%d calls run", len(began))
			}
			(<-began).Close()
		}
	})
}

// startFetch returns a call that has begun a request to a server on loopback.
func startFetch(ctx context.Context, t *testing.T, networks []netip.Prefix, handler http.HandlerFunc) *Call {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	c := config("a", "1")
	c.Hosts, c.Sender = []string{server.Listener.Addr().String()}, requests.NewSender(networks, nil, env.Env{Clock: c.Clock})
	t.Cleanup(c.Sender.Close)
	call := start(ctx, t, &Registry{}, c)
	if refusal := call.Ask(quickjs.AskFetch, fmt.Appendf(nil, `[{"id":1,"method":"GET","url":%q}]`, server.URL)); refusal != nil {
		t.Fatal(string(refusal))
	}
	return call
}

func TestFetchRefusesDisallowedAddress(t *testing.T) {
	t.Parallel()
	c := startFetch(t.Context(), t, nil, func(http.ResponseWriter, *http.Request) { t.Error("the request has arrived") })
	if got := string(c.Ask(quickjs.AskWait, []byte(`[{}]`))); !strings.Contains(got, "not in functions.networks") {
		t.Error(got)
	}
}

func TestEndlessFetchEndsWithItsAction(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c := startFetch(ctx, t, []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		<-r.Context().Done()
	})
	c.Ask(quickjs.AskWait, []byte(`[{}]`))
	if err := c.Finish(ctx.Err()); err == nil || !strings.Contains(err.Error(), "while fetch waited for 127.0.0.1") {
		t.Error(err)
	}
}
