package sandbox

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"os/exec"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/typescript"
	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	// patience is how long a function may be silent: one that computes is heard every aliveEvery of package quickjs, unless it is in a
	// long operation of the engine.
	patience = 2 * time.Second
	// suspicion is the silence after which the time that the process gets from the processors counts instead of that of the clock. On a busy
	// machine it may get little.
	suspicion = patience / 4
	// forgotten is the silence after which a process is given up that gets no time at all.
	forgotten = 2 * time.Minute
	// idleFor is how long a process waits for the next call.
	idleFor = time.Minute
)

// Process runs functions in a child process. It starts with the first call.
type Process struct {
	command []string // that calls Serve
	clock   env.Clock
	log     *slog.Logger
	places  places

	mu     sync.Mutex
	runs   *running // nil when there is none
	next   *running // takes its place when it is ready; nil for none
	all    map[*running]struct{}
	closed bool
	work   sync.WaitGroup
}

// running is a child process.
type running struct {
	wire  wire
	in    io.Closer
	pid   int
	kill  func() error
	lanes chan *lane    // that are free
	ready chan struct{} // closed when it takes calls
	ended chan struct{}

	mu    sync.Mutex
	last  uint32 // number of a call
	calls map[uint32]inbox
	used  time.Duration // when the last call ended
	left  bool          // it gets no further calls, and ends with the last one
	code  []Function    // that it has loaded, for the next process
	bytes int           // of their code
	warm  chan struct{} // closed when it has loaded what the one before it had
}

// inbox has what the child says of a call.
type inbox struct {
	number uint32
	frames chan frame
	gone   chan struct{} // closed when nobody reads any more
}

// NewProcess makes one. The command runs Serve with its standard input and output.
func NewProcess(command []string, clock env.Clock, log *slog.Logger) *Process {
	return &Process{command: command, clock: clock, log: log, all: map[*running]struct{}{}}
}

// Close ends the process. Calls that run fail.
func (p *Process) Close() {
	p.mu.Lock()
	p.closed = true
	for r := range p.all {
		_ = r.kill() // it may have ended
	}
	p.mu.Unlock()
	p.work.Wait()
}

// begin numbers a call for the process that runs, or for one that it starts.
func (p *Process) begin() (r *running, in inbox, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, in, ErrClosed
	}
	p.change()
	if r = p.runs; r == nil {
		if r, err = p.start(); err != nil {
			return nil, in, err
		}
		p.runs = r
	}
	return r, r.begin(), nil
}

// begin numbers a call.
func (r *running) begin() inbox {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last++
	in := inbox{r.last, make(chan frame, 1), make(chan struct{})}
	r.calls[in.number] = in
	return in
}

func (r *running) end(in inbox, now time.Duration) {
	close(in.gone)
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.calls, in.number)
	r.used = now
	r.endLeft()
}

// start starts a process. It needs the lock.
func (p *Process) start() (*running, error) {
	c := exec.Command(p.command[0], p.command[1:]...)
	c.Env = []string{} // nothing of the location's, which may have secrets
	said := &complaint{}
	c.Stderr = said
	in, err := c.StdinPipe()
	if err != nil {
		return nil, errors.Join(ErrStart, err)
	}
	out, err := c.StdoutPipe()
	var lanes chan *lane
	var ours []io.Closer
	if err == nil {
		lanes, ours, err = openLanes(c)
	}
	if err == nil {
		err = c.Start()
	}
	closeAll(c.ExtraFiles)
	if err != nil {
		closeAll(ours)
		return nil, errors.Join(ErrStart, err, in.Close())
	}
	r := &running{lanes: lanes, wire: wire{to: in}, in: in, pid: c.Process.Pid, kill: c.Process.Kill, ready: make(chan struct{}), warm: make(chan struct{}), ended: make(chan struct{}), calls: map[uint32]inbox{}, used: p.clock.Monotonic()}
	p.work.Go(func() {
		defer closeAll(ours)
		r.listen(out)
		_ = c.Process.Kill() // after a frame that nobody understands it may still run
		_ = c.Wait()         // it says that it was killed
		if len(said.text) > 0 {
			p.log.Warn("the process of the functions has failed", "output", string(said.text))
		}
		p.mu.Lock()
		p.forget(r)
		delete(p.all, r)
		p.mu.Unlock()
		close(r.ended)
	})
	p.all[r] = struct{}{}
	p.work.Go(func() { p.retire(r) })
	return r, nil
}

// complaint is the beginning of what a process writes to its standard error.
type complaint struct{ text []byte }

const complaintMost = 8 << 10

// Write implements io.Writer.
func (c *complaint) Write(b []byte) (int, error) {
	c.text = append(c.text, b[:min(len(b), complaintMost-len(c.text))]...)
	return len(b), nil
}

// listen passes on what the child says until it ends.
func (r *running) listen(out io.Reader) {
	buffered := bufio.NewReader(out)
	for began := false; ; {
		f, err := receive(buffered)
		if err != nil {
			return
		}
		if f.call == noCall {
			if began { // a function has taken over the process
				return
			}
			began = true
			close(r.ready)
			continue
		}
		r.mu.Lock()
		to, open := r.calls[f.call]
		r.mu.Unlock()
		if !open {
			continue
		}
		select {
		case to.frames <- f:
		case <-to.gone:
		}
	}
}

// retire ends the process when nobody has called it for a while.
func (p *Process) retire(r *running) {
	t := p.clock.Timer(idleFor)
	defer t.Stop()
	for {
		select {
		case <-r.ended:
			return
		case <-t.C():
		}
		p.mu.Lock()
		r.mu.Lock()
		left := r.used + idleFor - p.clock.Monotonic()
		over := len(r.calls) == 0 && left <= 0
		if over {
			p.forget(r)
		}
		r.mu.Unlock()
		p.mu.Unlock()
		if over {
			_ = r.in.Close() // which ends it
			<-r.ended
			return
		}
		t.Reset(max(left, time.Second))
	}
}

// Run calls a function. Without an event it only loads it.
func (p *Process) Run(ctx context.Context, f *Function, event []byte, host quickjs.Host) (quickjs.Result, error) {
	if f.Module {
		return p.ask(ctx, kindModule, f, event, host)
	}
	return p.ask(ctx, kindCall, f, event, host)
}

// Compile makes JavaScript of a module in TypeScript.
func (p *Process) Compile(ctx context.Context, owner, name, source string) (typescript.Compiled, error) {
	r, err := p.ask(ctx, kindCompile, &Function{Name: name, Owner: owner}, []byte(source), nil)
	if err != nil {
		return typescript.Compiled{}, err
	}
	return compiled(r.Value)
}

// ask sends the first frame of a call, and does what the child says until the call ends.
func (p *Process) ask(ctx context.Context, what kind, f *Function, content []byte, host quickjs.Host) (quickjs.Result, error) {
	if !f.Inner {
		if err := p.places.take(ctx, f.Owner); err != nil {
			return quickjs.Result{}, err
		}
		defer p.places.give(f.Owner)
	}
	r, in, err := p.begin()
	if err != nil {
		return quickjs.Result{}, err
	}
	return p.askIn(ctx, r, in, what, f, content, host)
}

// askIn is a call in a process that has numbered it.
func (p *Process) askIn(ctx context.Context, r *running, in inbox, what kind, f *Function, content []byte, host quickjs.Host) (quickjs.Result, error) {
	defer func() { r.end(in, p.clock.Monotonic()) }()
	select {
	case <-r.ready:
	case <-r.ended:
		return quickjs.Result{}, ErrStart
	case <-ctx.Done():
		return quickjs.Result{}, ctx.Err()
	}
	if what == kindCall {
		select {
		case l := <-r.lanes:
			if err := l.wire.send(in.number, what, content, f.Key, f.Name, f.Export); err != nil {
				return quickjs.Result{}, r.lost()
			}
			return p.speak(ctx, r, l, in.number, f, host)
		default:
		}
	}
	if err := r.wire.send(in.number, what, content, f.Key, f.Name, f.Export); err != nil {
		return quickjs.Result{}, r.lost()
	}
	heard := silence{clock: p.clock, process: r.pid}
	silent := p.clock.Timer(suspicion)
	defer silent.Stop()
	for gone := ctx.Done(); ; {
		select {
		case said := <-in.frames:
			if said.kind == kindDone {
				return readDone(said.content)
			}
			if said.kind == kindAsk {
				if err := r.answer(&r.wire, in.number, said.content, f, host); err != nil {
					return quickjs.Result{}, err
				}
			}
			heard.began = false
			silent.Reset(suspicion)
		case <-gone:
			gone = nil
			_ = r.wire.send(in.number, kindCancel, nil) // a process that has ended says so
		case <-silent.C():
			if err := p.doubt(r, f, &heard); err != nil {
				return quickjs.Result{}, err
			}
			silent.Reset(suspicion)
		case <-r.ended:
			return quickjs.Result{}, r.lost()
		}
	}
}

// doubt looks at a process in which a function is silent, and kills it when that lasts. Then there is an error.
func (p *Process) doubt(r *running, f *Function, heard *silence) error {
	stuck, starved := heard.judge()
	switch {
	case !stuck:
		if heard.worked >= suspicion {
			p.succeed(r)
		}
		return nil
	case starved:
		p.log.Warn("the process of the functions is killed: it gets no time from the processors", "silent", forgotten)
		p.end(r)
		return r.lost()
	}
	p.log.Warn("the process of the functions is killed: a function does not stop", "function", f.Name)
	p.end(r)
	return &quickjs.Error{Reason: quickjs.Time, Message: "the function was killed: an operation of it took longer than " + patience.String()}
}

// answer does what a function asks for.
func (r *running) answer(to *wire, number uint32, question []byte, f *Function, host quickjs.Host) error {
	what, arguments, err := cut(question)
	var out []byte
	switch {
	case err != nil:
	case what == askSource:
		var source string
		if source, err = f.Source(); err == nil {
			r.loaded(f, source)
			out = []byte(source)
		}
	default:
		out = host.Ask(what, arguments)
	}
	if err != nil {
		_ = to.send(number, kindCancel, nil)
		return err
	}
	if to.send(number, kindAnswer, out) != nil {
		return r.lost()
	}
	return nil
}

// lost is the error of a call whose process has ended, or is about to.
func (r *running) lost() error {
	<-r.ended
	return ErrLost
}

// silence is a time in which nothing is heard of a function, from suspicion on.
type silence struct {
	clock   env.Clock
	process int
	began   bool
	at      time.Duration
	used    time.Duration // by the process until then
	worked  time.Duration // by the process since then
}

// judge says whether the silence is too long: the function is stuck in an operation, or its process is starved.
func (s *silence) judge() (stuck, starved bool) {
	now := s.clock.Monotonic()
	used, known := env.ProcessorTimeOf(s.process)
	if !s.began {
		s.began, s.at, s.used, s.worked = true, now, used, 0
		return false, false
	}
	s.worked = now - s.at
	if starved = s.worked >= forgotten; known {
		s.worked = min(s.worked, used-s.used)
	}
	stuck = s.worked >= patience-suspicion
	return stuck || starved, starved && !stuck
}
