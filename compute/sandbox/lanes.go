package sandbox

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"runtime"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/internal/env"
)

// A lane is a pair of pipes that one call at a time has for itself. The goroutine of the caller writes and reads them, and a goroutine of the child
// reads them and runs the function. The standard input and output, which all calls share, need one more goroutine at each end, whose waking costs more
// than a small function. For the same reason both ends wait in a system call, and not in the poller of the runtime.

// laneCount is how many lanes a process has, where the system can pass them on. Calls that find none free use the standard input and output.
const laneCount = 8

type lane struct {
	wire    wire
	from    *bufio.Reader
	replies *env.Replies // what from reads in the parent; nil in the child
	frames  uint         // that were received
}

// yieldEvery is after how many frames the reader of a lane lets other goroutines run. Waiting in system calls, it would never pass the scheduler. The
// runtime takes such a goroutine off its processor every 10 ms, and after each time its monitor wakes every 20 µs for a while.
const yieldEvery = 32

// receive reads the next frame.
func (l *lane) receive() (frame, error) {
	if l.frames++; l.frames%yieldEvery == 0 {
		runtime.Gosched()
	}
	return receive(l.from)
}

func closeAll[T io.Closer](all []T) {
	for _, f := range all {
		_ = f.Close() // it only frees
	}
}

// openLanes makes the lanes of a process that is about to start. The caller closes ours when the process has ended, and c.ExtraFiles when it has started;
// both also after an error.
func openLanes(c *exec.Cmd) (lanes chan *lane, ours []io.Closer, err error) {
	lanes = make(chan *lane, laneCount)
	for len(lanes) < laneCount && runtime.GOOS != "windows" {
		calls, to, err := os.Pipe()
		if err != nil {
			return nil, ours, err
		}
		ours, c.ExtraFiles = append(ours, to), append(c.ExtraFiles, calls)
		from, answers, err := os.Pipe()
		if err != nil {
			return nil, ours, err
		}
		c.ExtraFiles = append(c.ExtraFiles, answers)
		replies, err := env.RepliesOf(from)
		if err != nil {
			return nil, ours, err
		}
		ours = append(ours, replies)
		lanes <- &lane{wire: wire{to: to}, from: bufio.NewReader(replies), replies: replies}
	}
	return lanes, ours, nil
}

// inheritedLanes are those that openLanes has passed on.
func inheritedLanes() (out []*lane) {
	const first = 3 // behind the standard error
	for i := first; i < first+2*laneCount; i += 2 {
		from, to := env.InheritedPipe(i), env.InheritedPipe(i+1)
		if from == nil || to == nil {
			break // an earlier version has started this one
		}
		out = append(out, &lane{wire: wire{to: to}, from: bufio.NewReader(from)})
	}
	return out
}

// speak is a call on a lane, from its first frame on.
func (p *Process) speak(ctx context.Context, r *running, l *lane, number uint32, f *Function, host quickjs.Host) (quickjs.Result, error) {
	defer context.AfterFunc(ctx, func() { _ = r.wire.send(number, kindCancel, nil) })() // a process that has ended says so
	heard := silence{clock: p.clock, process: r.pid}
	var failed error
	for {
		said, err := l.hear()
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			if err := p.doubt(r, f, &heard); err != nil {
				return quickjs.Result{}, err
			}
			continue
		case err != nil:
			_ = r.kill() // it may have ended
			return quickjs.Result{}, r.lost()
		case said.kind == kindDone:
			r.lanes <- l
			if failed != nil {
				return quickjs.Result{}, failed
			}
			return readDone(said.content)
		case said.kind == kindAsk:
			if err := r.answer(&l.wire, number, said.content, f, host); err != nil {
				failed = err
			}
		}
		if heard.began = false; ctx.Err() != nil {
			_ = r.wire.send(number, kindCancel, nil) // the first one may have come before the call
		}
	}
}

// hear waits for a frame, until the silence is suspicious.
func (l *lane) hear() (frame, error) {
	l.replies.Within = suspicion
	if _, err := l.from.Peek(frameHead); err != nil {
		return frame{}, err
	}
	l.replies.Within = 0
	return l.receive()
}

// serve runs the functions that come on a lane, one after the other.
func (c *child) serve(l *lane) {
	for {
		f, err := l.receive()
		if err != nil {
			return // the process ends
		}
		k, of, event, err := c.begin(f, l)
		if err != nil {
			return
		}
		k.run(of, event)
	}
}

// hear waits for the answer to a question of a function. There is always one.
func (k *call) hear() []byte {
	f, err := k.lane.receive()
	if err == nil && f.kind == kindAnswer {
		return f.content
	}
	k.cancel()
	return unheard()
}
