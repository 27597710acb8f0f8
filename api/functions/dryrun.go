package functions

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/binding"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/reply"
	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// dryRun is one run of a splitCheck. Unlike a Trial it only records writes, so they can be in any scope, and its reads do not see them.
type dryRun struct {
	*splitCheck
	region string  // the only one that it scans; empty for all
	whole  *dryRun // the run over all regions; nil for that run
	host   *functionHost

	effects effects
	writes  int
	written map[string]bool          // the regions of its writes; "" stands for the fabric or an unknown one
	seen    map[string]map[rowID]int // by region: how many of splitCheck.rows it has got
	pages   map[uint64]page          // by the digest of a scan and its parameters
	shares  map[string]share         // by region
	totals  map[string][]string      // by collection: the calls that ask for a value over all its rows
	fields  map[[2]string]bool       // by collection and name; see noteFields
	// lastScan is the monotonic time up to which shares are charged.
	lastScan time.Duration

	hasShare     bool // see batchScopes
	paged        bool // a scan had a LIMIT
	partial      bool // it has left out rows, or has not ended
	incomparable bool // the code has done something that a dry run cannot imitate
}

var errIncomparable = errors.New("a dry run cannot answer this call")

// dryRun runs a schedule, or the batches of a migration.
func (s *splitCheck) dryRun(ctx context.Context, code *program.Program, regionName string, whole *dryRun) *dryRun {
	clock := s.service.Compute.Clock
	r := &dryRun{splitCheck: s, region: regionName, whole: whole, effects: effects{}, written: map[string]bool{}, seen: map[string]map[rowID]int{},
		pages: map[uint64]page{}, shares: map[string]share{}, totals: map[string][]string{}, fields: map[[2]string]bool{}, lastScan: clock.Monotonic()}
	deadline := r.lastScan + 2*sampleTime
	if whole != nil {
		deadline = r.lastScan + 4*sampleTime/time.Duration(len(s.regions))
	}
	for event, batch := []byte(s.job.Event), 1; s.outage == nil && !r.incomparable; batch++ {
		next, err := r.callOnce(ctx, code, event)
		if err == nil && (s.over == "" || len(next) == 0 || string(next) == "null") {
			break
		}
		if err != nil || slices.Equal(next, event) || batch > 2*minSamplePages && clock.Monotonic() > deadline {
			r.partial = true
			break
		}
		event = next
	}
	return r
}

func (r *dryRun) callOnce(ctx context.Context, code *program.Program, event []byte) (_ []byte, codeErr error) {
	var result quickjs.Result
	r.host, r.hasShare = nil, false
	_, err := r.transact(ctx, r.call, r.job.Function, stream.Acks{}, func(host *functionHost) error {
		if r.host == nil { // stale reads are no reason to run again
			r.job.bind(host)
			host.route(&Routing{Moves: 1})
			r.host, host.dryRun = host, r
			result, codeErr = r.run(ctx, r.call, code, event, host)
		}
		return errTrialRollback
	})
	switch {
	case r.host == nil:
		r.outage = err
	case ctx.Err() != nil:
		r.outage = ctx.Err()
	case errors.Is(codeErr, sandbox.ErrLost):
		r.outage = reply.Translate(codeErr, r.job.Function.Name)
	}
	return result.Value, codeErr
}

// ask answers a host call.
func (r *dryRun) ask(method string, arguments []byte) []byte {
	call := method + string(arguments)
	list, err := value.Parse(slices.Clone(arguments), value.Limits{Bytes: len(arguments)})
	var answer []byte
	switch m, args := binding.Find(method), list.Items(); {
	case method == quickjs.AskCommit:
		return []byte("{}")
	case method == quickjs.AskMemory:
		return nil
	case r.incomparable || err != nil || !binding.IsProperty(method) && (m == nil || len(args) < len(m.Params)):
		err = errIncomparable
	case method == "query":
		answer, err = r.query(call, args)
	case m == nil || m.ReadOnly:
		answer, err = r.read(call, method, args)
	case m.Object == "timers": // each region may continue its own work with one
		answer = []byte(`"timer"`)
	default:
		answer = r.write(m, args)
	}
	if err == nil {
		return answer
	}
	e := api.AsError(err)
	if r.incomparable = true; e.Status == http.StatusServiceUnavailable || e.Status == http.StatusGatewayTimeout {
		r.outage = e
	}
	return failureOf(e)
}

// read gives all runs the same answer.
func (r *dryRun) read(call, method string, args []value.Value) (answer []byte, err error) {
	answer, known := r.answers[call]
	if known {
		return answer, nil
	}
	if answer, err = r.host.dispatch(method, slices.Clone(args)); err != nil {
		return nil, err
	}
	if r.answerBytes += len(call) + len(answer); r.answerBytes > sampleBytes {
		return nil, errIncomparable
	}
	r.answers[call], r.ownReads = answer, r.ownReads || r.whole != nil
	return answer, nil
}

// write records a write, and makes up its result.
func (r *dryRun) write(m *binding.Method, args []value.Value) []byte {
	sum := r.recordCall(m.Key(), args)
	if m.Params[0].Name != "collection" {
		return nil
	}
	r.noteFields(args[0].Str(), args)
	key, target := args[1], ""
	if key.Kind() == value.KindObject {
		key, _ = key.Get(region.KeyField)
	}
	if p := scope.Placement(r.host.router.parent().Fabric, args[0].Str()); p != nil {
		target, _ = p.Target(key.Str(), args[1]) // otherwise it is unknown
	}
	if r.written[target] = true; m.Object == "kv" {
		return []byte("true")
	}
	if key.Str() == "" {
		key = value.String(fmt.Sprint(sum))
	}
	return value.AppendJSON(nil, value.Object().With("_id", value.String(args[0].Str()+"/"+key.Str())).With(region.KeyField, key))
}

func (r *dryRun) recordCall(method string, args []value.Value) uint64 {
	all := value.Array(args...)
	sum := digest(method, all)
	r.effects.add(effectTarget{what: digest(method, args[0]), key: r.keyIn(all)}, sum, 1)
	r.writes++
	return sum
}
