package quickjs

import (
	"context"
	"encoding/json"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/tetratelabs/wazero/api"

	"github.com/selvedge-db/selvedge/internal/env"
)

// Failure describes to a function what the Host could not do. The function gets it as a DatabaseError.
type Failure struct {
	Message string `json:"message"`
	Code    string `json:"code,omitempty"`
	Num     int    `json:"num,omitempty"`
}

// Answer is the Failure as the Host answers it.
func (f *Failure) Answer() []byte {
	text, _ := json.Marshal(f) // texts and a number
	return append([]byte{'!'}, text...)
}

// Line is one line of a function's log.
type Line struct {
	Level string `json:"level"` // debug, info, warn or error
	Text  string `json:"text"`
}

// Limits of the log of one call.
const (
	LogLines = 100
	LogBytes = 16 << 10
)

// Log collects the lines of a call up to a limit, and says how many are missing.
type Log struct {
	lines   []Line
	bytes   int
	skipped int
}

// Lines gives them.
func (l *Log) Lines() []Line { return l.lines }

// Add adds one.
func (l *Log) Add(level, text string) {
	if len(l.lines) >= LogLines || l.bytes >= LogBytes {
		if l.skipped++; l.skipped == 1 {
			l.lines = append(l.lines, Line{Level: "warn"})
		}
		l.lines[len(l.lines)-1].Text = strconv.Itoa(l.skipped) + " more lines were left out: a call logs at most 100 lines and 16 KiB"
		return
	}
	if left := LogBytes - l.bytes; len(text) > left {
		text = text[:left] + "..."
	}
	text = strings.ToValidUTF8(text, "\uFFFD")
	l.bytes += len(text)
	l.lines = append(l.lines, Line{Level: level, Text: text})
}

func instanceOf(ctx context.Context) *Instance {
	i, _ := ctx.Value(instanceKey{}).(*Instance)
	return i
}

// mark is a moment of a call.
type mark struct{ wall, processor time.Duration }

func (i *Instance) now() mark { return mark{i.engine.clock.Monotonic(), env.ThreadTime()} }

func (i *Instance) begin(ctx context.Context, host Host) {
	i.turn = turn{caller: ctx, host: host, most: i.limits.Time, asks: i.limits.Asks}
	i.resume()
	i.turn.told = i.turn.since.wall
}

// resume begins a time in which the function computes, and pause ends it. In between the goroutine stays on its thread, whose processor
// time is counted.
func (i *Instance) resume() {
	runtime.LockOSThread()
	i.turn.since = i.now()
}

func (i *Instance) pause() {
	i.count()
	runtime.UnlockOSThread()
}

// count adds the processor time since the last mark, or where the system does not tell that, the time on the clock.
func (i *Instance) count() {
	now, t := i.now(), &i.turn
	if now.processor > 0 {
		t.used += now.processor - t.since.processor
	} else {
		t.used += now.wall - t.since.wall
	}
	t.since = now
}

// shouldInterrupt is asked by the engine now and then whether the function has to stop.
func shouldInterrupt(ctx context.Context, _ api.Module, s []uint64) {
	s[0] = 0
	i := instanceOf(ctx)
	if i == nil {
		return
	}
	i.count()
	t := &i.turn
	if t.stopped = t.stopped || t.used > t.most || t.caller.Err() != nil; t.stopped {
		s[0] = 1
		return
	}
	if t.since.wall-t.told > aliveEvery {
		t.told = t.since.wall
		t.host.Alive()
	}
}

// aliveEvery is the time between two calls of Host.Alive.
const aliveEvery = 100 * time.Millisecond

// valueBytes is the size of a JavaScript value in the module.
const valueBytes = 8

// callFunction runs `ask` of the prelude: its arguments are two texts. The result is the address of a value, 0 for undefined.
func callFunction(ctx context.Context, _ api.Module, s []uint64) {
	i, given := instanceOf(ctx), uint32(s[3])
	s[0] = 0
	what, err := i.read(i.textWithin, i.freeTextWithin, given)
	if err != nil {
		return
	}
	arguments, err := i.read(i.textWithin, i.freeTextWithin, given+valueBytes)
	if err != nil {
		arguments = nil
	}
	if level, isLog := strings.CutPrefix(string(what), "log "); isLog {
		var text string
		if json.Unmarshal(arguments, &text) == nil {
			i.turn.logs.Add(level, text)
		}
		return
	}
	answer := i.ask(string(what), arguments, err)
	if err := i.put(answer); err != nil {
		return
	}
	if at, err := i.quick(i.newStringWithin, uint64(i.context), uint64(i.buffer)); err == nil {
		s[0] = uint64(at)
	}
}

func (i *Instance) ask(what string, arguments []byte, tooMuch error) []byte {
	t := &i.turn
	switch t.asks--; {
	case tooMuch != nil:
		return (&Failure{Message: tooMuch.Error()}).Answer()
	case t.loading:
		return (&Failure{Message: "the database can be used in a call only, not while the module is loaded"}).Answer()
	case t.asks < 0:
		return (&Failure{Message: "a call uses the database at most " + strconv.Itoa(i.limits.Asks) + " times: a query reads or writes many documents at once"}).Answer()
	}
	i.pause()
	defer i.resume()
	return withIntegers(t.host.Ask(what, arguments))
}

// describing is what a function may use beyond its limits while its error is described.
const (
	describingTime   = 100 * time.Millisecond
	describingMemory = 1 << 20
)
