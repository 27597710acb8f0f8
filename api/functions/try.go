package functions

import (
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/binding"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
)

// Trial is the outcome of a dry run of a function, which writes nothing and sends no request.
type Trial struct {
	Result  []byte       // JSON; nil when the function failed, or was only loaded
	Failure string       // why it failed, with the position in the code; empty when it did not
	Logs    []LogLine    // only Level and Text are set
	Writes  []TriedWrite // in call order
	Omitted int          // writes beyond maxTrialBytes, which are not in Writes
	Took    time.Duration
	bytes   int // the estimated size of all writes, omitted ones included
}

// TriedWrite is a call of a db method that would have written, published, or
// sent a request.
type TriedWrite struct {
	Method    string
	Arguments []byte // a JSON array
}

// maxTrialBytes limits the total size of the write arguments that a trial records.
const maxTrialBytes = 1 << 20

// recordWrite adds a call of a method to the trial, unless the method only reads.
func (h *functionHost) recordWrite(method string, arguments []byte) error {
	m, t := binding.Find(method), h.trial
	if binding.IsProperty(method) || m != nil && m.ReadOnly {
		return nil
	}
	if t.bytes += len(arguments) + 64; t.bytes > maxTrialBytes {
		t.Omitted++
		return nil
	}
	redactor, err := h.redactor()
	t.Writes = append(t.Writes, TriedWrite{method, []byte(redactor.MaskText(string(arguments)))})
	return err
}

// Try loads code as a deployment would, and runs it for an event, which is JSON, in a transaction that is rolled back. Without
// an event it only checks that the code can be loaded. The caller must administer the fabric.
func (f Verbs) Try(ctx context.Context, c *api.Call, d DeployRequest, event []byte) (Trial, error) {
	if err := c.RequireAdmin(); err != nil {
		return Trial{}, err
	}
	if len(event) > program.MaxEventBytes {
		return Trial{}, api.Fail(api.BodyTooLarge, "the event of a function has at most %d bytes, not %d", program.MaxEventBytes, len(event)).
			WithTitle("event too large").WithHelp("Store the data as documents, and pass their keys to the function.")
	}
	if err := f.check(ctx, c, &d); err != nil {
		return Trial{}, err
	}
	fn := d.version(c.Identity.User)
	code, _, err := f.load(ctx, c, &fn, &d)
	if err != nil {
		return Trial{}, err
	}
	if event == nil {
		return Trial{}, nil
	}
	j := f.newJob(c, &fn, invocationBy(c), event)
	j.Trial, j.Key = &code, api.ReplyKey{}
	out, err := f.follow(ctx, c, j)
	if err != nil {
		return Trial{}, err
	}
	return *out.Trial, nil
}

func (f Verbs) attemptTrial(ctx context.Context, c *api.Call, j *job) (_ outcome, err error) {
	code := program.New(c.Tenant, c.FabricName, j.Function, func(context.Context) (function.Code, error) { return *j.Trial, nil })
	var t Trial
	var routed *router
	// If the writes violate a constraint, the code runs again with immediate checks, so that the offending write throws.
	var refusals fabric.Refusals
	succeeded := false
	for repeat := true; repeat; {
		repeat = false
		_, err = f.transact(ctx, c, j.Function, stream.Acks{}, func(host *functionHost) error {
			j.bind(host)
			host.route(j.Routing)
			t, host.trial, routed = Trial{}, &t, host.router
			tx := c.Tx()
			refusals.EnableChecks(tx)
			r, err := host.runTrial(&code, j.Event)
			t.Result, t.Took = r.Value, r.Time
			for _, line := range r.Logs {
				t.Logs = append(t.Logs, LogLine{Level: line.Level, Text: line.Text})
			}
			if err == nil {
				err = tx.CheckWrites() // in place of the commit, as in runFunctionTx
				repeat = refusals.Add(err)
			}
			if succeeded = err == nil; succeeded {
				err = errTrialRollback
			}
			return err
		})
	}
	if next := routed.next(); next != nil {
		return outcome{Restart: next}, nil
	}
	if succeeded {
		return outcome{Trial: &t}, nil
	}
	e := api.AsError(err)
	if e.Code != api.FunctionFailed && e.Code != errcode.FunctionError && e.Code != api.WrongScope {
		return outcome{}, e
	}
	t.Failure = e.Message
	if thrown := (*quickjs.Error)(nil); errors.As(e.Unwrap(), &thrown) {
		t.Failure = thrown.Error()
	}
	return outcome{Trial: &t}, nil
}

// errTrialRollback rolls back the transaction of a successful trial.
var errTrialRollback = errors.New("a dry run is always rolled back")
