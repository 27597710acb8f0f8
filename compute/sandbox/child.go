package sandbox

import (
	"bufio"
	"context"
	"errors"
	"io"
	"runtime"
	"runtime/debug"
	"sync"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/internal/env"
)

// Serve is the main loop of the sandbox child process. It runs the functions that the parent's Process sends, until the input
// ends. folder caches the compiled engine; see quickjs.New.
func Serve(in io.Reader, out io.Writer, clock env.Clock, limits quickjs.Limits, folder string) error {
	debug.SetMaxStack(maxStackBytes)
	runtime.GOMAXPROCS(max(runtime.GOMAXPROCS(0), maxCalls)) // a function in a long operation occupies a processor
	pool := NewPoolWithCache(clock, limits, folder)
	if _, err := pool.ensureEngine(context.Background()); err != nil {
		return err
	}
	debug.FreeOSMemory() // compiling the engine leaves much garbage, and a function could delay a later garbage collection
	return ServeEngine(in, out, pool)
}

// Engine runs the calls of a child process. Pool is the engine of functions.
type Engine interface {
	Run(ctx context.Context, f *Function, event []byte, host quickjs.Host) (quickjs.Result, error)
}

// ServeEngine is like Serve for any engine.
func ServeEngine(in io.Reader, out io.Writer, engine Engine) error {
	c := &child{engine: engine, wire: frameWriter{to: out}, calls: map[uint32]*call{}}
	if err := c.wire.send(noCall, kindKeepalive, nil); err != nil {
		return err
	}
	for _, l := range inheritedLanes() {
		go c.serveLane(l)
	}
	buffered := bufio.NewReader(in)
	for {
		f, err := readFrame(buffered)
		if errors.Is(err, io.EOF) {
			return nil // functions that still run end with the process
		}
		if err == nil {
			err = c.dispatch(f)
		}
		if err != nil {
			return err
		}
	}
}

// maxStackBytes bounds the stack of the TypeScript compiler on deeply nested code. The
// process exits beyond it.
const maxStackBytes = 128 << 20

// child is the state of the child process: its engine and its running calls.
type child struct {
	engine Engine
	wire   frameWriter

	mu    sync.Mutex
	calls map[uint32]*call
}

// call is one invocation in the child. It is the Host of its function.
type call struct {
	child   *child
	number  uint32
	wire    *frameWriter
	lane    *lane // the call's dedicated pipes, or nil if it shares the standard input and output
	ctx     context.Context
	cancel  context.CancelFunc
	answers chan []byte // receives the reply to the pending Ask; nil if the call has a lane
}

// begin parses the first frame of a call and registers the call. input is its event, or the
// source to compile. l, its dedicated pipes, is nil for a call on the standard input.
func (c *child) begin(f frame, l *lane) (k *call, fn *Function, input []byte, err error) {
	fn = &Function{Module: f.kind == kindModule, Options: f.options}
	input = f.content
	for _, field := range []*string{&fn.Key, &fn.Name, &fn.Export, &fn.Shared.Key} {
		if *field, input, err = cutText(input); err != nil {
			return nil, nil, nil, err
		}
	}
	k = &call{child: c, number: f.call, wire: &c.wire, lane: l}
	if l != nil {
		k.wire = &l.wire
	} else {
		k.answers = make(chan []byte, 1)
	}
	k.ctx, k.cancel = context.WithCancel(context.Background())
	c.mu.Lock()
	c.calls[f.call] = k
	c.mu.Unlock()
	return k, fn, input, nil
}

func (c *child) dispatch(f frame) error {
	if f.kind == kindCall || f.kind == kindCompile || f.kind == kindModule {
		k, fn, input, err := c.begin(f, nil)
		if err != nil {
			return err
		}
		if f.kind == kindCompile {
			go k.compile(fn.Name, input)
		} else {
			go k.run(fn, input)
		}
		return nil
	}
	c.mu.Lock()
	k := c.calls[f.call]
	c.mu.Unlock()
	switch {
	case k == nil: // the call has already ended
	case f.kind == kindHostReply:
		k.answers <- f.content
	case f.kind == kindCancel:
		k.cancel()
	}
	return nil
}

func (k *call) run(f *Function, event []byte) {
	f.Source = func() (string, error) { return string(k.Ask(sourceMethod, nil)), k.ctx.Err() }
	f.Shared.Source = func() (string, error) { return string(k.Ask(sharedMethod, nil)), k.ctx.Err() }
	r, err := k.child.engine.Run(k.ctx, f, event, k)
	if errors.Is(err, context.Canceled) {
		// Other errors reach the parent as plain text, and it would report them as internal errors.
		err = &quickjs.Error{Reason: quickjs.Canceled, Message: "the function was stopped, because its caller stopped waiting"}
	}
	k.end(r, err)
}

func (k *call) compile(name string, source []byte) {
	k.end(quickjs.Result{Value: compile(name, string(source))}, nil)
}

// end sends the result of the call.
func (k *call) end(r quickjs.Result, err error) {
	k.child.mu.Lock()
	delete(k.child.calls, k.number)
	k.child.mu.Unlock()
	k.cancel()
	rest, texts := encodeDone(&r, err)
	_ = k.wire.send(k.number, kindDone, rest, texts...) // the process exits if its parent is gone
}

// The host calls that fetch the function's code and its shared script from the parent.
const (
	sourceMethod = "source"
	sharedMethod = "shared"
)

// Ask sends a host call to the parent and waits for the reply. It sends nothing once the call
// is cancelled, so at most one reply is outstanding.
func (k *call) Ask(method string, arguments []byte) []byte {
	if k.ctx.Err() == nil && k.wire.send(k.number, kindHostCall, arguments, method) == nil {
		if k.lane != nil {
			return k.awaitAnswer()
		}
		select {
		case answer := <-k.answers:
			return answer
		case <-k.ctx.Done():
		}
	}
	return cancelledAnswer()
}

func cancelledAnswer() []byte {
	return (&quickjs.Failure{Message: "the caller stopped waiting"}).Answer()
}

// Alive tells the parent that the function is still interruptible.
func (k *call) Alive() { _ = k.wire.send(k.number, kindKeepalive, nil) }
