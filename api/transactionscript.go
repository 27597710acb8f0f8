package api

import (
	"context"
	"crypto/sha256"
	_ "embed" // for the module
	"encoding/hex"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/value"
)

// scriptModule stands behind the action of a Script.
//
//go:embed transactionscript.js
var scriptModule string

// Script is a transaction in JavaScript, as clients of the AQL family send it. It has the rights of its caller.
type Script struct {
	Action string      // an expression: a function of Params
	Params value.Value // any JSON
}

// RunScript runs a transaction in JavaScript, and gives what its function returns, which is JSON. A repeat with the same idempotency
// key gets the result of the first run.
func (f Functions) RunScript(ctx context.Context, c *Call, s *Script) ([]byte, error) {
	if len(s.Action) == 0 || len(s.Action) > function.SourceBytes {
		return nil, Fail(BadParameter, "the action has %d bytes: want 1 to %d", len(s.Action), function.SourceBytes)
	}
	sum := sha256.Sum256([]byte(c.Identity.Name() + " " + s.Action)) // users share no variables
	fn := Deployment{Name: "action", Version: hex.EncodeToString(sum[:])}
	code := function.Code{Source: "const action = (" + strings.TrimRight(s.Action, "; \t\r\n") + "\n)\n" + scriptModule}
	p := programOf(c, &fn, func(context.Context) (function.Code, error) { return code, nil })
	params := value.AppendJSON(nil, s.Params)
	first := replyOfFunction(c, &Deployment{Name: "action:" + fn.Version}, params) // no function has such a name
	if first.key != "" {
		if err := function.ProvideReplies(ctx, c.Fabric); err != nil {
			return nil, AsError(err)
		}
	}
	var r quickjs.Result
	revise, err := functionStep(ctx, f.service, c, nil, func() error {
		known, err := first.find(c)
		if err != nil || known != nil {
			r = quickjs.Result{Value: known}
			return err
		}
		if r, err = f.run(ctx, c, &p, params, &functionHost{ctx: ctx, service: f.service, call: c, function: &fn}); err != nil {
			return err
		}
		if len(r.Value) > replyMost {
			return first.store(c, nil, f.service.Now())
		}
		return first.keep(c, r.Value, f.service.Now())
	})
	if err != nil {
		return nil, scriptError(c.told(err))
	}
	return revise(r.Value), nil
}

// scriptError is the error of a transaction: that of the database if the script did not catch one.
func scriptError(err error) error {
	var thrown *quickjs.Error
	if !errors.As(err, &thrown) {
		return functionError(err, "action")
	}
	of := row(Code(thrown.Code))
	if of.Code == Internal { // it is a code of the script's own
		return functionError(err, "action")
	}
	e := Fail(of.Code, "")
	e.Message, e.cause = thrown.Error(), err
	return e
}
