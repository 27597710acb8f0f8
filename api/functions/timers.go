package functions

import (
	"regexp"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// A timer is a document that the transaction of a function writes. Package trigger fires it.

const (
	maxTimerDelay = 10 * 365 * 24 * time.Hour
	maxTimerBytes = 64 << 10 // limits the value that a timer carries
)

var timersPattern = regexp.MustCompile(`\btimers\b`)

// usesTimers reports whether code may set timers, and so needs a stream for them. A WebAssembly module stores its strings without separators,
// so there any occurrence counts.
func usesTimers(d *DeployRequest) bool {
	return usesSeals(d) || d.matches(timersPattern) || d.Language == function.WebAssembly && strings.Contains(d.Source, "timers")
}

// serveTimers implements timers.after, timers.at and timers.cancel.
func (h *functionHost) serveTimers(method string, args []value.Value) ([]byte, error) {
	tx := h.call.Tx()
	if method == "cancel" {
		if function.IsFinalCallID(args[0].Str()) { // unlike a timer's id, anybody can compute it
			return value.AppendJSON(nil, value.Bool(false)), nil
		}
		for _, prefix := range h.function.TimerPrefixes() {
			_, err := tx.Write(function.DropTimer(prefix, args[0].Str()))
			if err == nil {
				return value.AppendJSON(nil, value.Bool(true)), nil
			}
			if e := errcode.Ignore(err, api.DocumentNotFound); e != nil && api.AsError(e).Code != api.CollectionNotFound {
				return nil, api.AsError(e)
			}
		}
		return value.AppendJSON(nil, value.Bool(false)), nil
	}
	if h.function.RunAsCaller {
		return nil, api.Fail(api.Forbidden, "timers.%s: the function runs with the rights of its caller, and a timer has none: publish a message for another function instead", method)
	}
	now := h.service.Now()
	due, isInteger := args[0].Int64()
	if at, err := time.Parse(time.RFC3339, args[0].Str()); method == "at" && err == nil { // a Date arrives in this form
		due, isInteger = at.UnixMilli(), true
	}
	latest := maxTimerDelay.Milliseconds()
	if method == "at" {
		latest += now
	}
	if !isInteger || due < 0 || due > latest {
		return nil, api.Fail(api.BadParameter, "timers.%s: want whole milliseconds%s, at most 10 years from now", method, map[string]string{"at": " since 1970, or a Date"}[method])
	}
	if size := len(value.AppendJSON(nil, args[1])); size > maxTimerBytes {
		return nil, api.Fail(api.ResourceLimit, "the value of a timer has at most %d bytes, not %d: store it as a document, and give the timer its key", maxTimerBytes, size)
	}
	if err := h.call.CheckStorage(); err != nil {
		return nil, err
	}
	if method == "after" {
		due += now
	}
	t := function.Timer{Due: max(due, 1), Value: args[1], Subject: h.subjectKey()} // an event time of 0 would mean none
	t.Region = h.router.timerRegion()
	set := h.function.SetTimer(&t, now, h.service.Compute.Rand.Uint64())
	if _, exists := h.call.Fabric.Collection(function.Timers); exists || h.trial == nil { // a dry run may precede the first deployment, which creates the collection
		if _, err := tx.Write(set); err != nil {
			return nil, api.AsError(err)
		}
	}
	return value.AppendJSON(nil, value.String(t.ID)), nil
}

// timerRegion returns the function.Timer.Region of the timers that the attempt sets. It accepts a nil router.
func (r *router) timerRegion() string {
	if r == nil || r.Confined || r.RegionalQueries && r.here == r.EventRegion {
		return ""
	}
	return r.here
}
