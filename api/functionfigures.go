package api

import (
	"context"
	"strconv"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/quickjs"
)

// FunctionFigures tell what a function does at this location.
type FunctionFigures struct {
	FunctionCounts
	Backlog int64       // messages of its stream that it has not handled, at all locations
	Slices  []SliceInfo // where they are handled
	// FaultMessages are those in its stream of faults, from all locations.
	FaultMessages int64
}

// FunctionCounts count since the location has started.
type FunctionCounts struct {
	Calls, Failed uint64
	Failing       bool          // the last call failed
	Time          time.Duration // that the calls computed
}

// countsOf gives the counts of a function, with the lock held.
func (l *functionLog) countsOf(name string) *FunctionCounts {
	n := l.counts[name]
	if n == nil {
		if l.counts == nil || len(l.counts) > 2*function.Most { // most are of functions that were dropped
			l.counts = map[string]*FunctionCounts{}
		}
		n = &FunctionCounts{}
		l.counts[name] = n
	}
	return n
}

func (n *FunctionCounts) add(r *quickjs.Result, err error) {
	if n.Failing = err != nil; n.Failing {
		n.Failed++
	}
	n.Calls++
	n.Time += r.Time
}

func (l *functionLogs) counts(fabric, name string) FunctionCounts {
	l.mu.Lock()
	defer l.mu.Unlock()
	if of := l.fabrics[fabric]; of != nil {
		return *of.countsOf(name)
	}
	return FunctionCounts{}
}

// Figures tell how a function is doing. All locations know the same backlog, and it takes time to count: a caller who asks several wants it from one.
func (f Functions) Figures(ctx context.Context, c *Call, fn *Deployment, backlog bool) (FunctionFigures, error) {
	out := FunctionFigures{FunctionCounts: f.service.functions.logs.counts(c.area(), fn.Name)}
	out.FaultMessages = faultMessages(c, fn.Name+functionFaults)
	if fn.Stream == "" || !backlog {
		return out, nil
	}
	info, err := StreamsOf(f.service).Subscription(ctx, c, fn.Stream, subscriptionOfFunction(fn.Name, fn.Since))
	if err == nil {
		out.Backlog, out.Slices = info.Backlog, info.Slices
		return out, nil
	}
	switch AsError(err).Code {
	case SubscriptionNotFound, CollectionNotFound, Forbidden: // it has not arrived yet, or is not for the caller
		return out, nil
	}
	return out, err
}

// faultMessages counts the messages that a stream of faults holds. It is 0 for a caller who may not read them.
func faultMessages(c *Call, stream string) int64 {
	v, in, err := streamFor(c, stream, policy.Read)
	if err != nil {
		return 0
	}
	defer shut(v)
	n, _ := v.Estimate(in) // a figure that cannot be read must not fail the description
	return n
}

func subscriptionOfFunction(name string, since int64) string {
	return functionPrefix + name + ":" + strconv.FormatInt(since, 36)
}
