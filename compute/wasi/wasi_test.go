package wasi_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/wasi"
	"github.com/selvedge-db/selvedge/compute/wasi/wasitest"
	"github.com/selvedge-db/selvedge/internal/env"
)

// host answers each host call with its method name and arguments.
type host struct{}

func (host) Ask(method string, arguments []byte) []byte {
	return []byte(`{"asked":"` + method + `","with":` + string(arguments) + `}`)
}
func (host) Alive() {}

func engine(t *testing.T, limits quickjs.Limits) *wasi.Engine {
	t.Helper()
	e, err := wasi.New(t.Context(), env.Real(), limits)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(e.Close)
	return e
}

func TestPrograms(t *testing.T) {
	t.Parallel()
	limits := quickjs.Limits{Memory: 16 << 20, Time: 200 * time.Millisecond, Result: 100, HostCalls: 3}
	e := engine(t, limits)
	endlessHostCalls := wasitest.Program(wasitest.Code([]byte{0x03, 0x40}, wasitest.Call(wasitest.Ask, 0, 0, 0, 0), wasitest.Drop, []byte{0x0c, 0, 0x0b}), 0, "")
	for name, c := range map[string]struct {
		code             []byte
		event, want, err string
	}{
		"echo":          {wasitest.Echo(), `{"n":1}`, `{"n":1}`, ""},
		"no result":     {wasitest.Program(nil, 0, ""), `{}`, `null`, ""},
		"asking":        {wasitest.HostCallProgram("get", `["seats","12a"]`), `{}`, `{"asked":"get","with":["seats","12a"]}`, ""},
		"no method":     {wasitest.HostCallProgram("source", `[]`), `{}`, "", `unknown host method or property "source"`},
		"not JSON":      {wasitest.Echo(), `hello`, "", "not one JSON value: \"hello\""},
		"too long":      {wasitest.Echo(), `"` + strings.Repeat("x", 200) + `"`, "", "more than 100 bytes"},
		"failing":       {wasitest.Failing("seat 12a\nis taken\n"), `{}`, "", "is taken (exit code 3)"},
		"endless":       {wasitest.Program(wasitest.Forever, 0, ""), `{}`, "", "computed for more than 200ms"},
		"endless asks":  {endlessHostCalls, `{}`, "", "computed for more than 200ms"},
		"trap":          {wasitest.Program([]byte{0x00}, 0, ""), `{}`, "", "unreachable"},
		"wrong address": {wasitest.Program(wasitest.Code(wasitest.Call(wasitest.Ask, -1, 5, 0, 0), wasitest.Drop), 0, ""), `{}`, "null", ""},
	} {
		t.Run(name, func(t *testing.T) {
			m, err := e.Compile(t.Context(), c.code, host{})
			if err != nil {
				t.Fatal(err)
			}
			defer m.Close()
			r, err := m.Call(t.Context(), []byte(c.event), host{})
			if c.err != "" {
				if thrown := (*quickjs.Error)(nil); !errors.As(err, &thrown) || !strings.Contains(thrown.Error(), c.err) {
					t.Errorf("%s, %v, want %s", r.Value, err, c.err)
				}
			} else if err != nil || string(r.Value) != c.want {
				t.Errorf("%s, %v, want %s", r.Value, err, c.want)
			}
			if name == "failing" && (len(r.Logs) != 2 || r.Logs[0].Text != "seat 12a") {
				t.Errorf("the log is %v", r.Logs)
			}
		})
	}
}

// Time spent in a host call does not count towards a program's time limit, and heartbeats (Alive) pause during the call.
func TestSlowHost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e, err := wasi.New(t.Context(), env.Real(), quickjs.Limits{Memory: 16 << 20, Time: time.Second, Result: 100, HostCalls: 3})
		if err != nil {
			t.Fatal(err)
		}
		defer e.Close()
		m, err := e.Compile(t.Context(), wasitest.HostCallProgram("get", `[]`), host{})
		if err != nil {
			t.Fatal(err)
		}
		h := &slowHost{}
		if r, err := m.Call(t.Context(), []byte(`{}`), h); err != nil || string(r.Value) != "7" || h.heartbeatsDuringCall > 1 {
			t.Errorf("%s, %v, and the host was told %d times that the program is alive", r.Value, err, h.heartbeatsDuringCall)
		}
	})
}

// slowHost takes 10 seconds to answer, and counts the heartbeats that arrive meanwhile.
type slowHost struct {
	heartbeats           atomic.Int64
	heartbeatsDuringCall int64
}

func (h *slowHost) Ask(string, []byte) []byte {
	before := h.heartbeats.Load()
	time.Sleep(10 * time.Second) // virtual time
	h.heartbeatsDuringCall = h.heartbeats.Load() - before
	return []byte("7")
}

func (h *slowHost) Alive() { h.heartbeats.Add(1) }

func TestBadModules(t *testing.T) {
	t.Parallel()
	e := engine(t, quickjs.Limits{Memory: 16 << 20, Time: time.Second, Result: 100, HostCalls: 3})
	for want, code := range map[string][]byte{
		"the module is not valid":                       []byte("export default () => 1"),
		`imports "ask" from "env"`:                      wasitest.Module("env", "_start", 1, nil, 0, ""),
		"exports no function _start: build a program":   wasitest.Module("selvedge", "main", 1, nil, 0, ""),
		"min 1000 pages (62 Mi) over limit of 256 page": wasitest.Module("selvedge", "_start", 1000, nil, 0, ""),
	} {
		if _, err := e.Compile(t.Context(), code, host{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// A call stops when its context is canceled.
func TestCanceledContextStopsCall(t *testing.T) {
	t.Parallel()
	m, err := engine(t, quickjs.Limits{Memory: 16 << 20, Time: time.Hour, Result: 100, HostCalls: 3}).Compile(t.Context(), wasitest.Program(wasitest.Forever, 0, ""), host{})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := m.Call(ctx, nil, host{}); err == nil || !strings.Contains(err.Error(), "stopped waiting") {
		t.Errorf("%v", err)
	}
}

func BenchmarkCall(b *testing.B) {
	code := wasitest.Echo()
	if file := os.Getenv("MODULE"); file != "" {
		code, _ = os.ReadFile(file)
	}
	e, err := wasi.New(b.Context(), env.Real(), quickjs.DefaultLimits())
	if err != nil {
		b.Fatal(err)
	}
	defer e.Close()
	clock := env.RealClock()
	began := clock.Monotonic()
	m, err := e.Compile(b.Context(), code, host{})
	if err != nil {
		b.Fatal(err)
	}
	b.Log("compiled in", clock.Monotonic()-began)
	var used time.Duration
	for b.Loop() {
		r, err := m.Call(b.Context(), []byte(`{"Key":"a"}`), host{})
		if err != nil {
			b.Fatal(err)
		}
		used += r.Time
	}
	b.ReportMetric(float64(used.Microseconds())/float64(b.N), "µs-computed/op")
}
