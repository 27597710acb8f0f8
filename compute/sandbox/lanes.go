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

// A lane is a pair of pipes that one call at a time uses exclusively. The caller's goroutine
// writes and reads it, and one goroutine of the child reads it and runs the function. The
// shared standard input and output need another goroutine at each end, and waking it costs
// more than a small function. For the same reason both ends block in a system call instead
// of the runtime's poller.

// laneCount is the number of lanes per process, on systems that can inherit pipes. A call
// that finds no free lane uses the standard input and output.
const laneCount = 8

type lane struct {
	wire    frameWriter
	reader  *bufio.Reader
	replies *env.Replies // the pipe behind reader, which supports timeouts; nil in the child
	frames  uint         // frames received
}

// framesPerYield is the number of frames after which a lane's reader yields. A goroutine that only blocks in system calls
// never enters the scheduler. The runtime then preempts it every 10 ms, and after each preemption its monitor thread wakes
// every 20 µs for a while.
const framesPerYield = 32

// receive reads the next frame.
func (l *lane) receive() (frame, error) {
	if l.frames++; l.frames%framesPerYield == 0 {
		runtime.Gosched()
	}
	return readFrame(l.reader)
}

func closeAll[T io.Closer](all []T) {
	for _, f := range all {
		_ = f.Close() // nothing is buffered
	}
}

// openLanes creates the lanes of a process that is about to start. The caller closes
// c.ExtraFiles after the start and parentEnds after the exit, and both after an error.
func openLanes(c *exec.Cmd) (lanes chan *lane, parentEnds []io.Closer, err error) {
	lanes = make(chan *lane, laneCount)
	for len(lanes) < laneCount && runtime.GOOS != "windows" {
		calls, to, err := os.Pipe()
		if err != nil {
			return nil, parentEnds, err
		}
		parentEnds, c.ExtraFiles = append(parentEnds, to), append(c.ExtraFiles, calls)
		from, answers, err := os.Pipe()
		if err != nil {
			return nil, parentEnds, err
		}
		c.ExtraFiles = append(c.ExtraFiles, answers)
		replies, err := env.RepliesOf(from)
		if err != nil {
			return nil, parentEnds, err
		}
		parentEnds = append(parentEnds, replies)
		lanes <- &lane{wire: frameWriter{to: to}, reader: bufio.NewReader(replies), replies: replies}
	}
	return lanes, parentEnds, nil
}

// inheritedLanes returns the child's ends of the lanes from openLanes.
func inheritedLanes() (out []*lane) {
	const first = 3 // the descriptor after standard error
	for i := first; i < first+2*laneCount; i += 2 {
		from, to := env.InheritedPipe(i), env.InheritedPipe(i+1)
		if from == nil || to == nil {
			break // the parent runs an older release without lanes
		}
		out = append(out, &lane{wire: frameWriter{to: to}, reader: bufio.NewReader(from)})
	}
	return out
}

// runOnLane drives a call on a lane after its first frame was sent.
func (p *Process) runOnLane(ctx context.Context, r *subprocess, l *lane, number uint32, f *Function, host quickjs.Host) (quickjs.Result, error) {
	defer context.AfterFunc(ctx, func() { _ = r.wire.send(number, kindCancel, nil) })() // a dead process is noticed by the reader
	watch := watchdog{clock: p.clock, pid: r.pid}
	var answerErr error
	for {
		reply, err := l.awaitFrame()
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			if err := p.checkSilence(r, f, &watch); err != nil { // kills the process if it has sent no frame for too long
				return quickjs.Result{}, err
			}
			continue
		case err != nil:
			_ = r.kill() // it may have ended
			return quickjs.Result{}, r.awaitExit()
		case reply.kind == kindDone:
			r.lanes <- l
			if answerErr != nil {
				return quickjs.Result{}, answerErr
			}
			return decodeDone(reply.content)
		case reply.kind == kindHostCall:
			if err := r.serveHostCall(&l.wire, number, reply.content, f, host); err != nil {
				answerErr = err
			}
		}
		if watch.measuring = false; ctx.Err() != nil { // each frame resets the watchdog
			_ = r.wire.send(number, kindCancel, nil) // the first cancellation may have overtaken the call
		}
	}
}

// awaitFrame waits up to probeDelay for the next frame.
func (l *lane) awaitFrame() (frame, error) {
	l.replies.Timeout = probeDelay
	if _, err := l.reader.Peek(frameHeaderBytes); err != nil {
		return frame{}, err
	}
	l.replies.Timeout = 0
	return l.receive()
}

// serveLane runs the calls of one lane in sequence.
func (c *child) serveLane(l *lane) {
	for {
		f, err := l.receive()
		if err != nil {
			return // the process ends
		}
		k, fn, event, err := c.begin(f, l)
		if err != nil {
			return
		}
		k.run(fn, event)
	}
}

// awaitAnswer waits for the answer to the function's host call. The parent always sends one.
func (k *call) awaitAnswer() []byte {
	f, err := k.lane.receive()
	if err == nil && f.kind == kindHostReply {
		return f.content
	}
	k.cancel()
	return cancelledAnswer()
}
