package sandbox

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/typescript"
	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	// stuckTimeout is how long a function may be silent. A running function sends regular
	// keepalives, except during a long operation of the engine.
	stuckTimeout = 2 * time.Second
	// probeDelay is the silence after which the watchdog counts the process's CPU time
	// instead of wall time, because a busy machine may give it little.
	probeDelay = stuckTimeout / 4
	// starvationTimeout is the silence after which a process that gets no CPU time is killed.
	starvationTimeout = 2 * time.Minute
	// processIdleTimeout is how long a process waits for the next call.
	processIdleTimeout = time.Minute
	// sharedIdleTimeout replaces it once the process has compiled shared modules, which would end with it.
	sharedIdleTimeout = 15 * time.Minute
)

// Process runs functions in a child process. Actions (functions that span several transactions and may wait) run in separate
// child processes. Each child starts with its first call.
type Process struct {
	command []string // a command that calls Serve
	clock   env.Clock
	log     *slog.Logger
	slots   callSlots
	actions []*actionProcess // they use the slots above; mu guards their calls and lastTenant

	mu         sync.Mutex
	active     *subprocess // nil if no process runs
	next       *subprocess // replaces active once it is warm; may be nil
	all        map[*subprocess]struct{}
	closed     bool
	goroutines sync.WaitGroup
}

// subprocess is the parent's handle on one child process.
type subprocess struct {
	wire   frameWriter
	stdin  io.Closer
	pid    int
	kill   func() error
	lanes  chan *lane    // the free lanes (dedicated pipes for one call; see lanes.go)
	ready  chan struct{} // closed when it takes calls
	exited chan struct{}

	mu          sync.Mutex
	lastCall    uint32 // the last call number
	calls       map[uint32]pendingCall
	lastUsed    time.Duration // when the last call ended
	idleTimeout time.Duration
	draining    bool          // it gets no new calls and exits after the last one
	loaded      []Function    // loaded functions, to warm up the successor
	loadedBytes int           // size of their code
	warm        chan struct{} // closed when it has loaded the functions of its predecessor
}

// pendingCall receives the child's frames for one call.
type pendingCall struct {
	number    uint32
	frames    chan frame
	abandoned chan struct{} // closed when the caller stops reading
}

// NewProcess returns a Process. The command must run Serve on its standard input and output.
func NewProcess(command []string, clock env.Clock, log *slog.Logger) *Process {
	create := func() *Process {
		return &Process{command: command, clock: clock, log: log, all: map[*subprocess]struct{}{}}
	}
	p := create()
	for range maxActionProcesses {
		p.actions = append(p.actions, &actionProcess{Process: create(), calls: map[string]int{}})
	}
	return p
}

// Command returns the command of the child processes.
func (p *Process) Command() []string { return slices.Clone(p.command) }

// Close kills the process. Running calls fail.
func (p *Process) Close() {
	p.mu.Lock()
	p.closed = true
	for r := range p.all {
		_ = r.kill() // it may have ended
	}
	p.mu.Unlock()
	for _, a := range p.actions {
		a.Close()
	}
	p.goroutines.Wait()
}

// begin registers a call with the active process, and starts one if needed.
func (p *Process) begin() (r *subprocess, pending pendingCall, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, pending, ErrClosed
	}
	p.switchOver()
	if r = p.active; r == nil {
		if r, err = p.start(); err != nil {
			return nil, pending, err
		}
		p.active = r
	}
	return r, r.begin(), nil
}

// begin registers a call under the next number.
func (r *subprocess) begin() pendingCall {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lastCall++; r.lastCall == noCall { // the number has wrapped around
		r.lastCall++
	}
	pending := pendingCall{r.lastCall, make(chan frame, 1), make(chan struct{})}
	r.calls[pending.number] = pending
	return pending
}

func (r *subprocess) end(pending pendingCall, now time.Duration) {
	close(pending.abandoned)
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.calls, pending.number)
	r.lastUsed = now
	r.stopIfDrained()
}

// start starts a child process. The caller holds p.mu.
func (p *Process) start() (*subprocess, error) {
	c := exec.Command(p.command[0], p.command[1:]...)
	c.Env = []string{} // the location's environment may hold secrets
	output := &stderrHead{}
	c.Stderr = output
	stdin, err := c.StdinPipe()
	if err != nil {
		return nil, errors.Join(ErrStart, err)
	}
	out, err := c.StdoutPipe()
	var lanes chan *lane
	var parentEnds []io.Closer
	if err == nil {
		lanes, parentEnds, err = openLanes(c)
	}
	if err == nil {
		err = c.Start()
	}
	closeAll(c.ExtraFiles)
	if err != nil {
		closeAll(parentEnds)
		return nil, errors.Join(ErrStart, err, stdin.Close())
	}
	r := &subprocess{lanes: lanes, wire: frameWriter{to: stdin}, stdin: stdin, pid: c.Process.Pid, kill: c.Process.Kill, ready: make(chan struct{}), warm: make(chan struct{}), exited: make(chan struct{}), calls: map[uint32]pendingCall{}, lastUsed: p.clock.Monotonic(), idleTimeout: processIdleTimeout}
	p.goroutines.Go(func() {
		defer closeAll(parentEnds)
		r.listen(out)
		_ = c.Process.Kill() // it may still run after a malformed frame
		_ = c.Wait()         // the error only says that it was killed
		if len(output.text) > 0 {
			p.log.Warn("the sandbox process failed", "output", string(output.text))
		}
		p.mu.Lock()
		p.deactivate(r)
		delete(p.all, r)
		p.mu.Unlock()
		close(r.exited)
	})
	p.all[r] = struct{}{}
	p.goroutines.Go(func() { p.stopWhenIdle(r) })
	return r, nil
}

// stderrHead captures the beginning of a process's standard error.
type stderrHead struct{ text []byte }

const maxStderrBytes = 8 << 10

// Write implements io.Writer.
func (c *stderrHead) Write(b []byte) (int, error) {
	c.text = append(c.text, b[:min(len(b), maxStderrBytes-len(c.text))]...)
	return len(b), nil
}

// listen routes the child's frames to their calls until the child exits.
func (r *subprocess) listen(out io.Reader) {
	buffered := bufio.NewReader(out)
	for isReady := false; ; {
		f, err := readFrame(buffered)
		if err != nil {
			return
		}
		if f.call == noCall {
			if isReady { // a second ready frame means that the child is compromised
				return
			}
			isReady = true
			close(r.ready)
			continue
		}
		r.mu.Lock()
		pending, open := r.calls[f.call]
		r.mu.Unlock()
		if !open {
			continue
		}
		select {
		case pending.frames <- f:
		case <-pending.abandoned:
		}
	}
}

// stopWhenIdle stops the process once it has been idle for its idleTimeout.
func (p *Process) stopWhenIdle(r *subprocess) {
	t := p.clock.Timer(processIdleTimeout)
	defer t.Stop()
	for {
		select {
		case <-r.exited:
			return
		case <-t.C():
		}
		p.mu.Lock()
		r.mu.Lock()
		remaining := r.lastUsed + r.idleTimeout - p.clock.Monotonic()
		idle := len(r.calls) == 0 && remaining <= 0
		if idle {
			p.deactivate(r)
		}
		r.mu.Unlock()
		p.mu.Unlock()
		if idle {
			_ = r.stdin.Close() // the child exits at EOF
			<-r.exited
			return
		}
		t.Reset(max(remaining, time.Second))
	}
}

// Run calls a function. Without an event it only loads it.
func (p *Process) Run(ctx context.Context, f *Function, event []byte, host quickjs.Host) (quickjs.Result, error) {
	if f.Module { // a WebAssembly module
		return p.invoke(ctx, kindModule, f, event, host)
	}
	if f.Action && f.Export == "" && len(event) > 0 {
		return p.invokeAction(ctx, f, event, host)
	}
	return p.invoke(ctx, kindCall, f, event, host)
}

// Compile translates a TypeScript module to JavaScript.
func (p *Process) Compile(ctx context.Context, tenant, name, source string) (typescript.Compiled, error) {
	r, err := p.invoke(ctx, kindCompile, &Function{Name: name, Tenant: tenant}, []byte(source), nil)
	if err != nil {
		return typescript.Compiled{}, err
	}
	return decodeCompilation(r.Value)
}

// invoke acquires a slot and runs a call in the active process.
func (p *Process) invoke(ctx context.Context, frameKind kind, f *Function, content []byte, host quickjs.Host) (quickjs.Result, error) {
	if !f.Nested {
		if err := p.slots.acquire(ctx, f.Tenant); err != nil {
			return quickjs.Result{}, err
		}
		defer p.slots.release(f.Tenant)
	}
	r, pending, err := p.begin()
	if err != nil {
		return quickjs.Result{}, err
	}
	return p.invokeIn(ctx, r, pending, frameKind, f, content, host)
}

// invokeIn sends the first frame of a registered call, and answers the child until the call ends.
func (p *Process) invokeIn(ctx context.Context, r *subprocess, pending pendingCall, frameKind kind, f *Function, content []byte, host quickjs.Host) (quickjs.Result, error) {
	defer func() { r.end(pending, p.clock.Monotonic()) }()
	select {
	case <-r.ready:
	case <-r.exited:
		return quickjs.Result{}, ErrStart
	case <-ctx.Done():
		return quickjs.Result{}, ctx.Err()
	}
	if frameKind == kindCall && !f.Action { // an action would keep its lane while it waits
		select {
		case l := <-r.lanes:
			if err := l.wire.send(pending.number, frameKind.with(f.Options), content, f.Key, f.Name, f.Export, f.Shared.Key); err != nil {
				return quickjs.Result{}, r.awaitExit()
			}
			return p.runOnLane(ctx, r, l, pending.number, f, host)
		default:
		}
	}
	if err := r.wire.send(pending.number, frameKind.with(f.Options), content, f.Key, f.Name, f.Export, f.Shared.Key); err != nil {
		return quickjs.Result{}, r.awaitExit()
	}
	watch := watchdog{clock: p.clock, pid: r.pid}
	silent := p.clock.Timer(probeDelay)
	defer silent.Stop()
	for canceled := ctx.Done(); ; {
		select {
		case output := <-pending.frames:
			if output.kind == kindDone {
				return decodeDone(output.content)
			}
			if output.kind == kindHostCall {
				if err := r.serveHostCall(&r.wire, pending.number, output.content, f, host); err != nil {
					return quickjs.Result{}, err
				}
			}
			watch.measuring = false
			silent.Reset(probeDelay)
		case <-canceled:
			canceled = nil
			_ = r.wire.send(pending.number, kindCancel, nil) // a dead process is noticed through r.exited
		case <-silent.C():
			if err := p.checkSilence(r, f, &watch); err != nil {
				return quickjs.Result{}, err
			}
			silent.Reset(probeDelay)
		case <-r.exited:
			return quickjs.Result{}, r.awaitExit()
		}
	}
}

// checkSilence examines a process whose function is silent. If the silence lasts, it kills
// the process and returns an error.
func (p *Process) checkSilence(r *subprocess, f *Function, watch *watchdog) error {
	stuck, starved := watch.check()
	switch {
	case !stuck:
		if watch.cpuElapsed >= probeDelay {
			p.startSuccessor(r) // warms up a replacement, in case this process must be killed
		}
		return nil
	case starved:
		p.log.Warn("killing the sandbox process: it gets no CPU time", "silent", starvationTimeout)
		p.kill(r)
		return r.awaitExit()
	}
	p.log.Warn("killing the sandbox process: a function does not stop", "function", f.Name)
	p.kill(r)
	return &quickjs.Error{Reason: quickjs.Time, Message: "the function was killed: a single operation took longer than " + stuckTimeout.String()}
}

// serveHostCall serves one host call of a function.
func (r *subprocess) serveHostCall(to *frameWriter, number uint32, request []byte, f *Function, host quickjs.Host) error {
	method, arguments, err := cutText(request)
	var out []byte
	switch {
	case err != nil:
	case method == sourceMethod: // the child asks for the function's code
		var source string
		if source, err = f.Source(); err == nil {
			r.keepForWarmup(f, source)
			out = []byte(source)
		}
	case method == sharedMethod && f.Shared.Key != "":
		var script string
		script, err = f.Shared.Source()
		out = []byte(script)
		r.mu.Lock()
		r.idleTimeout = sharedIdleTimeout
		r.mu.Unlock()
	default:
		out = host.Ask(method, arguments)
	}
	if err != nil {
		_ = to.send(number, kindCancel, nil)
		return err
	}
	if to.send(number, kindHostReply, out) != nil {
		return r.awaitExit()
	}
	return nil
}

// awaitExit waits for the process to exit and returns ErrLost.
func (r *subprocess) awaitExit() error {
	<-r.exited
	return ErrLost
}

// watchdog measures the silence of a function, starting at probeDelay.
type watchdog struct {
	clock      env.Clock
	pid        int
	measuring  bool          // a silence is being measured; each frame resets it
	startedAt  time.Duration // monotonic time at the start
	cpuAtStart time.Duration // CPU time of the process at the start
	cpuElapsed time.Duration // CPU time since then
}

// check reports whether the silence is too long, and whether the cause is a starved process.
func (s *watchdog) check() (stuck, starved bool) {
	now := s.clock.Monotonic()
	used, known := env.ProcessorTimeOf(s.pid)
	if !s.measuring {
		s.measuring, s.startedAt, s.cpuAtStart, s.cpuElapsed = true, now, used, 0
		return false, false
	}
	s.cpuElapsed = now - s.startedAt
	if starved = s.cpuElapsed >= starvationTimeout; known {
		s.cpuElapsed = min(s.cpuElapsed, used-s.cpuAtStart)
	}
	stuck = s.cpuElapsed >= stuckTimeout-probeDelay
	return stuck || starved, starved && !stuck
}
