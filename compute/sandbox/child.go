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

// Serve runs the functions that a Process sends, until the input ends. The folder is that of quickjs.New.
func Serve(in io.Reader, out io.Writer, clock env.Clock, limits quickjs.Limits, folder string) error {
	debug.SetMaxStack(compilerStack)
	runtime.GOMAXPROCS(max(runtime.GOMAXPROCS(0), atOnce)) // a function in a long operation keeps one for itself
	c := &child{pool: NewPool(clock, limits), wire: wire{to: out}, calls: map[uint32]*call{}}
	c.pool.folder = folder
	if _, err := c.pool.prepare(context.Background()); err != nil {
		return err
	}
	debug.FreeOSMemory() // compiling the engine leaves much behind, and a later collection may have to wait for a function
	if err := c.wire.send(noCall, kindAlive, nil); err != nil {
		return err
	}
	for _, l := range inheritedLanes() {
		go c.serve(l)
	}
	buffered := bufio.NewReader(in)
	for {
		f, err := receive(buffered)
		if errors.Is(err, io.EOF) {
			return nil // functions that still run end with the process
		}
		if err == nil {
			err = c.take(f)
		}
		if err != nil {
			return err
		}
	}
}

// compilerStack bounds what the compiler of TypeScript takes for code that is nested deeply. Beyond it the process ends.
const compilerStack = 128 << 20

type child struct {
	pool *Pool
	wire wire

	mu    sync.Mutex
	calls map[uint32]*call
}

// call is a call in the child. It is the Host of its function.
type call struct {
	child   *child
	number  uint32
	wire    *wire
	lane    *lane // which the call has for itself; nil for none
	ctx     context.Context
	cancel  context.CancelFunc
	answers chan []byte // holds the answer to the one question that is open, without a lane
}

// begin reads the first frame of a call. The lane is nil for one that comes by the standard input.
func (c *child) begin(f frame, l *lane) (k *call, of *Function, given []byte, err error) {
	of = &Function{Module: f.kind == kindModule}
	given = f.content
	for _, to := range []*string{&of.Key, &of.Name, &of.Export} {
		if *to, given, err = cut(given); err != nil {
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
	return k, of, given, nil
}

func (c *child) take(f frame) error {
	if f.kind == kindCall || f.kind == kindCompile || f.kind == kindModule {
		k, of, given, err := c.begin(f, nil)
		if err != nil {
			return err
		}
		if f.kind == kindCompile {
			go k.compile(of.Name, given)
		} else {
			go k.run(of, given)
		}
		return nil
	}
	c.mu.Lock()
	k := c.calls[f.call]
	c.mu.Unlock()
	switch {
	case k == nil: // it has ended meanwhile
	case f.kind == kindAnswer:
		k.answers <- f.content
	case f.kind == kindCancel:
		k.cancel()
	}
	return nil
}

func (k *call) run(f *Function, event []byte) {
	f.Source = func() (string, error) { return string(k.Ask(askSource, nil)), k.ctx.Err() }
	r, err := k.child.pool.Run(k.ctx, f, event, k)
	if errors.Is(err, context.Canceled) {
		// The parent gets other errors as mere texts, and would take this one for an internal error.
		err = &quickjs.Error{Reason: quickjs.Gone, Message: "the function was stopped, as its caller waits no longer"}
	}
	k.end(r, err)
}

func (k *call) compile(name string, source []byte) {
	k.end(quickjs.Result{Value: compile(name, string(source))}, nil)
}

// end answers the call.
func (k *call) end(r quickjs.Result, err error) {
	k.child.mu.Lock()
	delete(k.child.calls, k.number)
	k.child.mu.Unlock()
	k.cancel()
	rest, texts := done(&r, err)
	_ = k.wire.send(k.number, kindDone, rest, texts...) // without its parent the process ends
}

// askSource asks for the code of the function.
const askSource = "source"

// Ask passes a question on. After the caller is gone it asks nothing, so there is one answer to come at most.
func (k *call) Ask(what string, arguments []byte) []byte {
	if k.ctx.Err() == nil && k.wire.send(k.number, kindAsk, arguments, what) == nil {
		if k.lane != nil {
			return k.hear()
		}
		select {
		case answer := <-k.answers:
			return answer
		case <-k.ctx.Done():
		}
	}
	return unheard()
}

func unheard() []byte {
	return (&quickjs.Failure{Message: "the caller waits no longer"}).Answer()
}

// Alive tells the parent that the function can be stopped.
func (k *call) Alive() { _ = k.wire.send(k.number, kindAlive, nil) }
