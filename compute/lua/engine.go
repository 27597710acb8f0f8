package lua

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/compute/lua/interp"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/internal/env"
)

// maxStates bounds the interpreters that a process keeps, one for each owner.
const maxStates = 32

var errMemory = errors.New("a Lua script exceeded its memory limit")

// Serve is the main loop of a child process. It returns when the input ends or a script exceeds its memory, and the process must then exit.
func Serve(in io.Reader, out io.Writer, e env.Env, limits quickjs.Limits) error {
	// A quarter of the limit is added for the program and for cached interpreters.
	memory := int64(limits.Memory)
	debug.SetGCPercent(400)
	debug.SetMemoryLimit(2 * memory)
	debug.SetMaxStack(int(memory))
	runtime.GOMAXPROCS(max(runtime.GOMAXPROCS(0), 2)) // the check of the heap runs beside the script
	scripts := &engine{env: e, limits: limits}
	ended := make(chan error, 2)
	afterEachCollection(func(liveBytes int64) bool {
		scripts.crowded.Store(liveBytes > memory/4)
		if liveBytes > memory+memory/4 {
			ended <- errMemory
			return false
		}
		return true
	})
	go func() { ended <- sandbox.ServeEngine(in, out, scripts) }()
	return <-ended
}

// afterEachCollection calls check after each garbage collection, until it returns false. The interpreter does not count its
// allocations, and only a collection tells live memory from garbage.
func afterEachCollection(check func(liveBytes int64) bool) {
	runtime.AddCleanup(new(*int), func(struct{}) {
		sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		if metrics.Read(sample); check(int64(sample[0].Value.Uint64())) {
			afterEachCollection(check)
		}
	}, struct{}{})
}

// engine runs scripts in this process.
type engine struct {
	env     env.Env
	limits  quickjs.Limits
	crowded atomic.Bool // the heap is so large that it would count against the next script

	mu   sync.Mutex
	idle lru[*state] // by owner
}

// Run implements sandbox.Engine.
func (e *engine) Run(ctx context.Context, f *sandbox.Function, event []byte, host quickjs.Host) (quickjs.Result, error) {
	e.mu.Lock()
	s := e.idle.get(f.Key)
	e.idle.remove(f.Key)
	if e.crowded.Swap(false) {
		s, e.idle = nil, lru[*state]{}
		runtime.GC()
	}
	e.mu.Unlock()
	if s == nil {
		s = newState()
	}
	s.run = run{ctx: ctx, machine: s.machine, host: host, clock: e.env.Clock, limits: e.limits, started: e.env.Clock.Monotonic(), random: e.env.Rand.Uint64()}
	reply := s.eval(f.Name, event)
	if s.run.killed != nil {
		return quickjs.Result{}, s.run.killed
	}
	s.run = run{}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.idle.add(f.Key, s, 1, maxStates)
	return quickjs.Result{Value: appendReply(nil, reply)}, nil
}

// totalTimeFactor relates the limit of a whole run, with its commands, to that of its own computing.
const totalTimeFactor = 5

// run is the state of one run of a script. The interpreter polls it for the limits, which saves a timer for each run.
type run struct {
	ctx     context.Context
	machine *interp.Machine
	host    quickjs.Host
	clock   env.Clock
	limits  quickjs.Limits

	started  time.Duration
	waited   time.Duration // for commands
	commands int
	logLines int
	resp3    bool   // set by redis.setresp
	random   uint64 // the state of math.random
	killed   *quickjs.Error
}

// Reserve implements interp.Limiter. The check of the heap would come too late for a large allocation.
func (r *run) Reserve(bytes float64) {
	if bytes > float64(r.limits.Memory) {
		r.kill("it needed more than %d bytes of memory", r.limits.Memory)
	}
}

// Poll implements interp.Limiter.
func (r *run) Poll() {
	switch total := r.clock.Monotonic() - r.started; {
	case r.ctx.Err() != nil:
		r.kill("its caller stopped waiting")
	case total-r.waited > r.limits.Time:
		r.kill("it computed for more than %v", r.limits.Time)
	case total > totalTimeFactor*r.limits.Time:
		r.kill("it took more than %v with its commands", totalTimeFactor*r.limits.Time)
	}
}

// kill ends the run with an error that pcall cannot catch.
func (r *run) kill(format string, args ...any) {
	if r.killed == nil {
		r.killed = &quickjs.Error{Reason: quickjs.Canceled, Message: fmt.Sprintf(format, args...)}
		r.machine.Abort()
	}
}
