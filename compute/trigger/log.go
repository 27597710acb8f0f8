package trigger

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/stream"
)

// The console output and call statistics of user-defined functions are buffered in memory, where clients can tail them. A background
// task also publishes them to the log and metric streams (see pendingLines and pendingCounts), whose messages can trigger functions.

// LogLine is a line that a function has logged, or the error that ended a call.
type LogLine struct {
	Number   uint64 // grows with each line of the fabric at this location
	At       int64  // Unix milliseconds
	Function string
	Version  string
	Level    string // debug, info, warn or error
	Text     string
	Region   string // set in a MergedLog
	// skipPublish marks a line of a function that consumes logs or metrics. Publishing it would trigger that function again.
	skipPublish bool
}

func (l *LogLine) size() int { return 128 + len(l.Text) }

// Counts are the statistics of one function since the location has started.
type Counts struct {
	Calls, Failed uint64
	Refused       uint64        `json:",omitempty"` // the part of Failed that ended with a Refusal
	Failing       bool          // the last call failed, or a request has failed since and none was delivered after it
	Time          time.Duration // the total compute time of the calls
	LastCall      int64         // Unix milliseconds
	callFailed    bool          // like Failing, but without requests
}

// maxLogBytes bounds a Log. The oldest lines go first.
const maxLogBytes = 1 << 20

// Log keeps the latest lines and the counts of a fabric's functions at this location, in memory. The zero value is empty. It is safe for
// concurrent use.
type Log struct {
	Deliveries      requests.History // the latest outgoing requests of functions and pipelines (streaming SQL jobs)
	PipelineTraffic compute.Traffic  // counts what pipelines read and write
	traffic         compute.Traffic  // the same for functions

	supervisor atomic.Pointer[compute.Supervisor] // nil while the triggers do not run

	mu         sync.Mutex
	lines      []LogLine
	bytes      int
	lastNumber uint64            // the number of the newest line
	counts     map[string]Counts // by function
	appended   chan struct{}     // closed by the next line; nil without a waiting reader
	epoch      int64             // the time of the first line
	merged     *MergedLog        // for readers of one function
	mergedAll  *MergedLog        // for readers of AllFunctions

	// These record what has been published. They are kept here so that the publishing task continues from them if it is restarted.
	publishedLine   uint64
	publishedCounts map[string]Counts
}

// Record counts a call, and appends its lines and its error.
func (l *Log) Record(fn *function.Function, now int64, r *quickjs.Result, err error) {
	l.record(fn, now, r, err, recordOptions{skipPublish: consumesLogs(fn)})
}

func consumesLogs(fn *function.Function) bool {
	return fn.Stream == stream.LogStream || fn.Stream == stream.MetricStream
}

type recordOptions struct {
	skipPublish bool // see LogLine
	isRequest   bool // it is an attempt to send a request, and no call
}

// recordFailedRequest counts a failed attempt to send a request like a failed call.
func (l *Log) recordFailedRequest(fn *function.Function, now int64, err error) {
	l.record(fn, now, &quickjs.Result{}, err, recordOptions{skipPublish: consumesLogs(fn), isRequest: true})
}

// recordDelivery ends Counts.Failing if only a request has caused it.
func (l *Log) recordDelivery(fn *function.Function) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := l.counts[fn.Name]; n.Failing {
		n.Failing = n.callFailed
		l.counts[fn.Name] = n
	}
}

// RecordUnpublished is Record for lines that no stream may store.
func (l *Log) RecordUnpublished(fn *function.Function, now int64, r *quickjs.Result, err error) {
	l.record(fn, now, r, err, recordOptions{skipPublish: true})
}

// Warn adds a line that belongs to no call.
func (l *Log) Warn(fn *function.Function, now int64, text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.add(LogLine{At: now, Function: fn.Name, Version: fn.Version, Level: "warn", Text: text, skipPublish: consumesLogs(fn)})
	l.trim()
}

// Refusal is the line for a call that a function has declined on purpose, such as a bid that is too low. Nothing is broken, so it is logged
// as information.
type Refusal string

func (r Refusal) Error() string { return string(r) }

// ErrorText returns the line for the error that has ended a call.
func ErrorText(err error) string {
	text := errcode.From(err).Message
	if thrown := (*quickjs.Error)(nil); errors.As(err, &thrown) && thrown.Stack != "" {
		text += "\n" + thrown.Stack
	}
	return text
}

func (l *Log) record(fn *function.Function, now int64, r *quickjs.Result, err error, o recordOptions) {
	lines := r.Logs
	_, refused := err.(Refusal)
	if refused {
		lines = append(slices.Clone(lines), quickjs.Line{Level: "info", Text: err.Error()})
	} else if err != nil {
		lines = append(slices.Clone(lines), quickjs.Line{Level: "error", Text: ErrorText(err)})
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count(fn.Name, now, r.Time, err != nil, o.isRequest)
	if refused {
		n := l.counts[fn.Name]
		n.Refused++
		l.counts[fn.Name] = n
	}
	if len(lines) == 0 {
		return
	}
	for _, line := range lines {
		l.add(LogLine{At: now, Function: fn.Name, Version: fn.Version, Level: line.Level, Text: line.Text,
			skipPublish: o.skipPublish})
	}
	l.trim()
}

func (l *Log) add(line LogLine) {
	l.lastNumber++
	line.Number, l.epoch = l.lastNumber, cmp.Or(l.epoch, line.At)
	l.lines, l.bytes = append(l.lines, line), l.bytes+line.size()
}

// trim evicts the oldest lines, and wakes the readers of the new ones.
func (l *Log) trim() {
	evicted := 0
	for ; l.bytes > maxLogBytes; evicted++ {
		l.bytes -= l.lines[evicted].size()
	}
	l.lines = slices.Delete(l.lines, 0, evicted)
	if l.appended != nil {
		close(l.appended)
		l.appended = nil
	}
}

func (l *Log) count(name string, now int64, took time.Duration, failed, isRequest bool) {
	n, known := l.counts[name]
	if !known && (l.counts == nil || len(l.counts) > 2*function.MaxFunctions) { // with this many entries, most belong to dropped functions
		l.counts, l.publishedCounts = map[string]Counts{}, map[string]Counts{}
	}
	if n.Failing = failed; failed {
		n.Failed++
	}
	if !isRequest {
		n.callFailed = failed
	}
	n.Calls++
	n.LastCall = now
	n.Time += took
	l.counts[name] = n
}

// Counts returns the statistics of a function.
func (l *Log) Counts(name string) Counts {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts[name]
}

// AllFunctions selects the lines of every function, in place of a name.
const AllFunctions = ""

// Tail returns up to limit of a function's latest lines with numbers above after. It also returns a channel that is closed
// when any function logs another line.
func (l *Log) Tail(name string, after uint64, limit int) (out []LogLine, appended <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := len(l.lines) - 1; i >= 0 && len(out) < limit && l.lines[i].Number > after; i-- {
		if name == AllFunctions || l.lines[i].Function == name {
			out = append(out, l.lines[i])
		}
	}
	slices.Reverse(out)
	if l.appended == nil {
		l.appended = make(chan struct{})
	}
	return out, l.appended
}

// pendingLines returns up to limit lines that are not published yet. The caller calls done when it has published them.
func (l *Log) pendingLines(limit int) (out []LogLine, done func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := l.publishedLine
	from, _ := slices.BinarySearchFunc(l.lines, last+1, func(line LogLine, n uint64) int { return cmp.Compare(line.Number, n) })
	for _, line := range l.lines[from:min(len(l.lines), from+limit)] {
		if last = line.Number; !line.skipPublish {
			out = append(out, line)
		}
	}
	return out, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.publishedLine = last
	}
}

// pendingCounts returns, by function, how much the counts have grown since they were last published. The caller calls done when it has published that.
func (l *Log) pendingCounts() (growth map[string]Counts, done func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	counts, published := maps.Clone(l.counts), l.publishedCounts
	growth = map[string]Counts{}
	for name, n := range counts {
		if before := published[name]; n.Calls > before.Calls {
			growth[name] = Counts{Calls: n.Calls - before.Calls, Failed: n.Failed - before.Failed, Refused: n.Refused - before.Refused, Time: n.Time - before.Time}
		}
	}
	return growth, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		maps.Copy(published, counts) // this has no effect if the counts were reset since pendingCounts
	}
}
