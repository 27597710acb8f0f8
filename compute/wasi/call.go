package wasi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"time"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/experimental"
	"github.com/tetratelabs/wazero/sys"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	keepaliveInterval = 100 * time.Millisecond
	pollInterval      = 20 * time.Millisecond // between checks of the compute time
)

// The causes for stopping a program.
var (
	errTimeLimit  = errors.New("compute time limit exceeded")
	errCallerGone = errors.New("the caller stopped waiting")
)

// Call runs the program with an event, which is JSON.
func (m *Module) Call(ctx context.Context, event []byte, host quickjs.Host) (quickjs.Result, error) {
	runtime.LockOSThread() // the thread's processor time is measured
	defer runtime.UnlockOSThread()
	e := m.engine
	cpuTime := env.ThreadClock(e.hostEnv.Clock)
	r := &callState{host: host, limits: e.limits, hostCallsLeft: e.limits.HostCalls, clock: func() int64 { return int64(cpuTime()) }}
	began := cpuTime()
	computeTime := func() time.Duration { return cpuTime() - began - time.Duration(r.hostTime.Load()) }
	runCtx, stop := context.WithCancelCause(experimental.WithMemoryAllocator(context.WithValue(context.Background(), callStateKey{}, r), experimental.MemoryAllocatorFunc(quickjs.Allocate)))
	watchDone := make(chan struct{})
	go func() {
		defer close(watchDone)
		r.watch(ctx, runCtx, stop, e.hostEnv.Clock, computeTime)
	}()
	out, logs := &output{limit: e.limits.Result}, &quickjs.Log{}
	lines := &logWriter{to: logs}
	config := wazero.NewModuleConfig().WithName("").WithStdin(bytes.NewReader(event)).WithStdout(out).WithStderr(lines).WithRandSource(randReader{e.hostEnv.Rand}).
		WithWalltime(func() (int64, int32) { ms := e.hostEnv.Clock.WallMs(); return ms / 1000, int32(ms%1000) * 1e6 }, sys.ClockResolution(time.Millisecond)).
		WithNanotime(func() int64 { return int64(e.hostEnv.Clock.Monotonic()) }, 1)
	instance, err := e.runtime.InstantiateModule(runCtx, m.compiled, config) // this runs _start
	took := computeTime()
	stopCause := context.Cause(runCtx)
	stop(nil)
	<-watchDone
	if instance != nil {
		_ = instance.Close(context.Background()) // it only frees memory
	}
	lines.flush()
	result := quickjs.Result{Value: bytes.TrimSpace(out.text), Logs: logs.Lines(), Time: took}
	return result, e.outcome(&result, out, lines, err, stopCause)
}

// watch stops a program that exceeds its time or whose caller is gone. During a host call it
// neither counts time nor sends keepalives, which the host would not read.
func (r *callState) watch(caller, runCtx context.Context, stop context.CancelCauseFunc, clock env.Clock, computeTime func() time.Duration) {
	aliveAt := clock.Monotonic()
	for env.Sleep(runCtx, clock, pollInterval) == nil {
		switch now := clock.Monotonic(); {
		case caller.Err() != nil:
			stop(errCallerGone)
		case r.inHostCall.Load():
		case computeTime() > r.limits.Time:
			stop(errTimeLimit)
		case now-aliveAt >= keepaliveInterval:
			aliveAt = now
			r.host.Alive()
		}
	}
}

// outcome returns the error of a call, or nil if it has a result.
func (e *Engine) outcome(r *quickjs.Result, out *output, lines *logWriter, err, stopCause error) error {
	var exit *sys.ExitError
	switch {
	case errors.Is(stopCause, errCallerGone):
		return &quickjs.Error{Reason: quickjs.Canceled, Message: "the function was stopped, because its caller stopped waiting"}
	case errors.Is(stopCause, errTimeLimit):
		return &quickjs.Error{Reason: quickjs.Time, Message: fmt.Sprintf("the function was stopped: it computed for more than %s", e.limits.Time)}
	case out.exceeded:
		return &quickjs.Error{Reason: quickjs.TooLarge, Message: fmt.Sprintf("the function returned more than %d bytes", out.limit)}
	case errors.As(err, &exit):
		message := lines.last
		if message == "" {
			message = "the program wrote nothing to its standard error"
		}
		return &quickjs.Error{Message: fmt.Sprintf("%s (exit code %d)", message, exit.ExitCode())}
	case err != nil:
		first, _, _ := strings.Cut(err.Error(), "\n")
		return &quickjs.Error{Message: first}
	case len(r.Value) == 0:
		r.Value = []byte("null")
	case r.Value[0] == '!': // the program passed on the error of a host call
		var f quickjs.Failure
		if json.Unmarshal(r.Value[1:], &f) == nil {
			return &quickjs.Error{Name: "DatabaseError", Message: f.Message, Code: f.Code, MovedTo: f.MovedTo}
		}
	}
	if !json.Valid(r.Value) {
		return &quickjs.Error{Message: fmt.Sprintf("the standard output is not one JSON value: %.60q; write logs to the standard error", r.Value)}
	}
	return nil
}

// output captures the standard output, up to a limit.
type output struct {
	text     []byte
	limit    int
	exceeded bool
}

var errOutputTooLong = errors.New("the output is too long")

// Write implements io.Writer.
func (o *output) Write(b []byte) (int, error) {
	if o.exceeded = o.exceeded || len(o.text)+len(b) > o.limit; o.exceeded {
		return 0, errOutputTooLong
	}
	o.text = append(o.text, b...)
	return len(b), nil
}

// logWriter splits the standard error into log lines.
type logWriter struct {
	to      *quickjs.Log
	partial []byte
	last    string // the last complete line, which becomes the message of a nonzero exit
}

// Write implements io.Writer.
func (l *logWriter) Write(b []byte) (int, error) {
	n := len(b)
	for len(b) > 0 {
		line, rest, complete := bytes.Cut(b, []byte("\n"))
		if remaining := quickjs.MaxLogBytes - len(l.partial); remaining > 0 {
			l.partial = append(l.partial, line[:min(len(line), remaining)]...)
		}
		if complete {
			l.flush()
		}
		b = rest
	}
	return n, nil
}

// flush logs the current line.
func (l *logWriter) flush() {
	if len(l.partial) > 0 {
		l.last = strings.ToValidUTF8(string(l.partial), "\uFFFD")
		l.to.Add("info", l.last)
	}
	l.partial = l.partial[:0]
}

// randReader adapts env.Rand to an io.Reader.
type randReader struct{ from env.Rand }

// Read implements io.Reader.
func (r randReader) Read(b []byte) (int, error) { return copy(b, env.Bytes(r.from, len(b))), nil }
