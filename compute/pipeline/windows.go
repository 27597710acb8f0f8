package pipeline

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/value"
)

// WindowForm describes one window of the streaming SQL in which pipelines are written, for semantic analysis and the documentation.
type WindowForm struct {
	Kind  WindowKind
	Names []string
	Rows  bool   // its size is a number of rows, not a time
	Form  string // an example
	Doc   string
	// Result lists the values of sum(v) under the window in Form, for rows with v = 1, 2 and 4 at 0, 1 and 4 seconds.
	Result string
}

// Windows lists the windows that programs can have.
func Windows() []WindowForm { return slices.Clone(windows) }

var windows = []WindowForm{
	{Tumbling, []string{"TUMBLING_TIME", "timeBatch"}, false, "TUMBLING_TIME(3 sec)", "Consecutive periods of 3 seconds. Emits a row for each group when the period ends.", "3, 4"},
	{Batch, []string{"TUMBLING_LENGTH", "lengthBatch"}, true, "TUMBLING_LENGTH(2)", "Consecutive batches of 2 rows. Emits a row for each group when the batch is full.", "3"},
	{Sliding, []string{"SLIDING_TIME", "time"}, false, "SLIDING_TIME(4 sec)", "The group's rows of the last 4 seconds. Emits a row for each input row.", "1, 3, 6"},
	{LastRows, []string{"SLIDING_LENGTH", "length"}, true, "SLIDING_LENGTH(2)", "The last 2 rows, of all groups together. Emits a row for each input row.", "1, 3, 6"},
	{Session, []string{"SESSION"}, false, "SESSION(2 sec)", "The group's rows until a gap of 2 seconds. Emits a row after the gap. `SESSION(2 sec, key, 1 sec)` groups by a key, and waits 1 second longer for late rows.", "3, 4"},
	{Hopping, []string{"HOPPING_TIME", "hopping"}, false, "HOPPING_TIME(4 sec, 2 sec)", "Periods of 4 seconds, one of which begins every 2 seconds. Emits a row for each group when a period ends.", "3, 3, 4, 4"},
	{Tumbling, []string{"CRON"}, false, "CRON('*/3 * * * * ?')", "The periods between the times of a schedule. Emits a row for each group when the period ends.", "3, 4"},
}

// resolveWindow sets up the window of a query. A query that has aggregates but no window gets a Running one, which never
// closes. Some windows behave differently in version 2 of the pipeline language; r.Language is the program's version.
func (r *resolver) resolveWindow(s *statement) {
	if s.window == nil {
		if s.isAggregating() {
			r.attachWindow(s, &Window{Kind: Running})
		}
		return
	}
	i := r.windowNamed(s.window)
	if i < 0 {
		return
	}
	form := &windows[i]
	r.checkSessionKey(s)
	s.consumeSecondWindowArg(form.Kind)
	w, call := &Window{Kind: cmp.Or(s.window.kind, form.Kind)}, *s.window
	if call.latency.at != 0 {
		r.setLatency(w, call.latency)
	}
	if call.unique != nil {
		w.Unique = r.inputExpr(call.unique)
	}
	if form.Names[0] == "CRON" {
		r.setCronSchedule(w, &call)
	} else {
		r.setWindowSize(w, &call, form)
	}
	w.Shared = r.Language == 2 && w.Kind == LastRows && s.groups != nil // the size counts the rows of all groups together
	if (r.Language == 2 || form.Names[0] == "CRON") && (w.Kind == Tumbling || w.Kind == Batch) && !s.isAggregating() && !hasAggregate(s.where) {
		r.windowToRate(s, w)
		return
	}
	r.attachWindow(s, w)
}

// windowToRate handles a tumbling window without aggregates, which only delays rows until its period ends. It becomes the equivalent
// of OUTPUT ALL EVERY period (a Rate). recordDifference notes that the program's meaning depends on its language version.
func (r *resolver) windowToRate(s *statement, w *Window) {
	if r.recordDifference(emitsAllRows); s.rate != nil || w.Cron != nil || w.Zone != nil || w.Months != 0 || w.Offset != 0 || w.Kind == Batch && s.having != nil {
		r.fail(s.window.at, "this window needs an aggregate or GROUP BY", "select list:collect(field), or write OUTPUT ALL EVERY 1 hour in place of the window")
	}
	r.query.Rate = &Rate{Kind: RateAll, Every: w.Size, Events: w.Kind == Batch}
}

// Lengths of time in milliseconds.
const (
	day         = 86_400_000
	week        = 7 * day
	firstMonday = 4 * day // after the Unix epoch, which was a Thursday
)

// maxPanes limits Size/Hop of a hopping window: the number of panes that are merged for each result.
const maxPanes = 10_000

// setWindowSize reads the size of a window, its hop and its time zone.
func (r *resolver) setWindowSize(w *Window, call *windowCall, form *WindowForm) {
	periodic := w.Kind == Tumbling || w.Kind == Hopping
	if n := len(call.args) - 1; periodic && n > 0 {
		if zone, ok := stringLiteral(call.args[n].expr); ok {
			w.Zone = r.loadZone(call.args[n].at, zone)
			call.args = call.args[:n]
		}
	}
	if w.Kind == Hopping && len(call.args) == 2 {
		w.Hop, call.args = call.args[1].ms, call.args[:1]
	}
	// In programs written for the service that Selvedge is compatible with, a bare number means milliseconds.
	if r.compatMode && !form.Rows && len(call.args) == 1 {
		if l, ok := call.args[0].expr.(*ast.Literal); ok && l.Value.Kind() == value.KindNumber && l.Value.Float64() <= maxDuration {
			call.args = []argument{{ms: int64(l.Value.Float64())}}
		}
	}
	if w.Size = call.size(form.Rows); w.Size <= 0 || w.Kind == Hopping && w.Hop <= 0 {
		r.fail(call.at, "the window needs its size", "write "+form.Form)
		return
	}
	period := w.Size
	switch w.Kind {
	case Tumbling:
		w.Months = call.args[0].months
	case Hopping:
		if period = w.Hop; w.Size%w.Hop != 0 || w.Size/w.Hop > maxPanes || call.args[0].months > 0 {
			r.fail(call.at, "the size of a hopping window is 1 to 10000 whole hops, in units up to weeks", "write "+form.Form)
		}
	}
	if w.Zone != nil && period%day != 0 {
		r.fail(call.at, "only windows of whole days have a time zone", "leave it out, or write TUMBLING_TIME(1 day, 'Europe/Berlin')")
	}
	if periodic && w.Months == 0 && period%week == 0 && r.Language == 2 {
		w.Offset = firstMonday
	}
}

// setLatency reads the third argument of a session. A bare number means milliseconds.
func (r *resolver) setLatency(w *Window, a argument) {
	r.NeedsWorkers = true
	if w.Latency = a.ms; a.expr == nil {
		return
	}
	whole := false
	if l, ok := a.expr.(*ast.Literal); ok {
		w.Latency, whole = l.Value.Int64()
	}
	if !whole || w.Latency < 0 || w.Latency > maxDuration {
		r.fail(a.at, "the latency of a session is not a time", "write SESSION(1 min, key, 20 sec)")
	}
}

// setCronSchedule reads the schedule of a CRON window.
func (r *resolver) setCronSchedule(w *Window, call *windowCall) {
	text := ""
	if len(call.args) == 1 {
		text, _ = stringLiteral(call.args[0].expr)
	}
	if w.Size = secondsPeriod(text); w.Size > 0 {
		return
	}
	at, err := parseSchedule(text)
	if err != nil {
		r.fail(call.at, "the window never closes: "+err.Error(), "write CRON('0 * * * *') for each full hour")
	}
	w.Cron, w.Size = &at, time.Minute.Milliseconds()
}

// setWindowEvents applies EXPIRED EVENTS or ALL EVENTS, which ask for output when a row leaves the window.
func (r *resolver) setWindowEvents(s *statement) {
	w := r.query.Window
	switch {
	case s.events == CurrentEvents, s.events == AllEvents && s.window == nil && s.join == nil:
	case w == nil || w.Kind != Sliding && w.Kind != LastRows:
		r.fail(s.at, "rows expire only from sliding windows", "write WINDOW SLIDING_TIME(1 min) after the input, or INSERT INTO without EVENTS")
	default:
		w.Events = s.events
	}
}

func stringLiteral(e ast.Expr) (string, bool) {
	if l, ok := e.(*ast.Literal); ok && l.Value.Kind() == value.KindString {
		return l.Value.Str(), true
	}
	return "", false
}

// consumeSecondWindowArg handles the second argument that other systems allow in a window. A session key moves to GROUP BY, and
// a start offset of 0 is dropped.
func (s *statement) consumeSecondWindowArg(kind WindowKind) {
	if args := s.window.args; kind == Session && len(args) == 3 {
		s.window.latency, s.window.args = args[2], args[:2]
	}
	if len(s.window.args) != 2 {
		return
	}
	second := s.window.args[1].expr
	l, isLiteral := second.(*ast.Literal)
	switch {
	case kind == Session && second != nil && !isLiteral:
		s.groups, s.window.sessionKey = append(s.groups, second), second
	case kind != Tumbling || !isLiteral || l.Value.String() != "0":
		return
	}
	s.window.args = s.window.args[:1]
}

// windowNamed returns the index of a window in windows. If it is unknown, it records an error and returns -1.
func (r *resolver) windowNamed(w *windowCall) int {
	i := slices.IndexFunc(windows, func(f WindowForm) bool {
		return slices.ContainsFunc(f.Names, func(name string) bool { return strings.EqualFold(name, w.text) })
	})
	if w.unique != nil && (i < 0 || windows[i].Kind != Sliding && windows[i].Kind != LastRows) {
		r.fail(w.at, "this unique window is not supported here", "write UNIQUE:TUMBLING_TIME(key, 1 min) or UNIQUE:SLIDING_LENGTH(key, 10) in a query without a join")
	}
	if hint := refusedWindows[strings.ToLower(w.text)]; hint != "" {
		r.fail(w.at, "the window "+w.text+" is not supported here", hint)
	}
	if i < 0 {
		var forms, names []string
		for _, f := range windows {
			forms, names = append(forms, f.Form), append(names, f.Names[0])
		}
		if strings.Contains(strings.ToUpper(w.text), "EXTERNAL") {
			r.fail(w.at, "windows always use event time", "write the option event.time = 'field' after the stream, and here "+windows[0].Form)
		}
		r.fail(w.at, "unknown window "+abbreviate(w.text), didYouMean(strings.ToUpper(w.text), names, "known are "+strings.Join(forms, ", ")))
	}
	return i
}

// isAggregating reports whether a query has aggregates or groups.
func (s *statement) isAggregating() bool {
	return s.groups != nil || hasAggregate(s.having) || slices.ContainsFunc(s.columns, func(c selectColumn) bool { return hasAggregate(c.expr) })
}

func hasAggregate(e ast.Expr) (found bool) {
	ast.Walk(e, func(e ast.Expr) bool {
		if call, ok := e.(*ast.Call); ok {
			_, isAggregate := aggregateTable[strings.ToLower(call.Name)]
			found = found || isAggregate
		}
		return !found
	})
	return found
}

// attachWindow gives a query its window, and the keys of its groups.
func (r *resolver) attachWindow(s *statement, w *Window) {
	for _, key := range s.groups {
		w.Keys = append(w.Keys, r.inputExpr(key))
		w.Row = append(w.Row, &ast.Variable{Name: "key"})
	}
	r.query.Window = w
	w.EventTime, w.Start = &ast.Variable{Name: "eventTimestamp()"}, &ast.Variable{Name: "windowStart()"}
}

// size returns the only argument of a window as its size, or 0 if the argument is invalid.
func (w *windowCall) size(rows bool) int64 {
	if w.unbounded {
		return 1 << 53 // more rows than any window reaches
	}
	if len(w.args) != 1 {
		return 0
	}
	if !rows {
		return w.args[0].ms
	}
	if l, ok := w.args[0].expr.(*ast.Literal); ok {
		if n, isInteger := l.Value.Int64(); isInteger && n <= maxWindowRows {
			return n
		}
	}
	return 0
}

// maxWindowRows limits the size of windows that count rows.
const maxWindowRows = 1_000_000
