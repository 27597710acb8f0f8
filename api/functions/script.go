package functions

import (
	"context"
	"crypto/sha256"
	_ "embed" // for the module
	"encoding/hex"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/reply"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// scriptModule is appended to Script.Action.
//
//go:embed script.js
var scriptModule string

// Script is a transaction that a client sends as JavaScript source, as ArangoDB's drivers do. It runs like a deployed function, but with the
// rights of its caller.
type Script struct {
	Action   string                  // a JavaScript function expression, which is called with Params
	Params   value.Value             // any JSON
	Declared *api.TransactionRequest // if set, the collections that the script may use
	OnWrite  func(collection string) // may be nil
}

// RunScript runs a transaction in JavaScript, and returns the result of its function as JSON. A retry with the same idempotency key
// gets the result of the first run.
func (f Verbs) RunScript(ctx context.Context, c *api.Call, s *Script) ([]byte, error) {
	if len(s.Action) == 0 || len(s.Action) > function.MaxSourceBytes {
		return nil, api.Fail(api.BadParameter, "the action has %d bytes: want 1 to %d", len(s.Action), function.MaxSourceBytes)
	}
	// The hash serves as the version of the function. It includes the user, so that users share no JavaScript variables.
	sum := sha256.Sum256([]byte(c.Identity.Name() + " " + s.Action))
	fn := Deployment{Name: "action", Version: hex.EncodeToString(sum[:])}
	code := function.Code{Source: "const action = (" + strings.TrimRight(s.Action, "; \t\r\n") + "\n)\n" + scriptModule}
	p := program.New(c.Tenant, c.FabricName, &fn, func(context.Context) (function.Code, error) { return code, nil })
	params := value.AppendJSON(nil, s.Params)
	idempotent := idempotentCallOf(c, &Deployment{Name: "action:" + fn.Version}, params) // no function has such a name
	if idempotent.ID != "" {
		if err := reserved.Ensure(ctx, c.Fabric, reserved.FunctionReplies); err != nil {
			return nil, api.AsError(err)
		}
	}
	var r quickjs.Result
	// Rows that only certain locations may hold are in a separate store, a region. If the script uses a region from outside, the transaction
	// fails with WrongScope, and the error names the region in which the script has to run instead.
	var targetRegion string
	beganMs := f.service.Now()
	fillRevisions, err := runFunctionTx(ctx, f.service, c, stream.Acks{}, func() error {
		stored, err := idempotent.storedResult(ctx, f.service, c)
		if err != nil || stored != nil {
			r = quickjs.Result{Value: stored}
			return err
		}
		c.ObserveWrites(s.OnWrite)
		defer f.service.Scopes.OfTx(c).SpanShards(ctx)()
		if s.Declared != nil {
			if err := f.service.DeclareCollections(c, s.Declared); err != nil {
				return err
			}
		}
		sources := f.service.Scopes.TrackReads(c, func() {
			r, err = f.run(ctx, c, &p, params, &functionHost{ctx: ctx, service: f.service, call: c, function: &fn})
		})
		if targetRegion = c.RequiredRegion(); targetRegion != "" { // even if the script has caught the error
			return api.Fail(api.WrongScope, "")
		}
		if err != nil {
			return err
		}
		return idempotent.store(ctx, f.service, c, r.Value, api.Reads{Regions: sources, BeganMs: beganMs})
	})
	if targetRegion != "" {
		e := api.Fail(api.WrongScope, "the script uses rows of region %s", targetRegion)
		e.Region = targetRegion
		return nil, e
	}
	if err != nil {
		return nil, scriptError(c.RedactError(err))
	}
	return fillRevisions(r.Value), nil // the revisions of written documents are known only after the commit
}

// scriptError translates the error of a script. An uncaught database error
// keeps its code.
func scriptError(err error) error {
	var thrown *quickjs.Error
	if !errors.As(err, &thrown) {
		return reply.Translate(err, "action")
	}
	entry := errcode.Lookup(api.Code(thrown.Code))
	if entry.Code == api.Internal { // the code is not one of the database's
		return reply.Translate(err, "action")
	}
	e := api.Fail(entry.Code, "").WithCause(err)
	e.Message = thrown.Error()
	return e
}
