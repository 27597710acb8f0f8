package http

import (
	"cmp"
	"math"
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/value"
)

func (q *request) listTransactions() error {
	open := q.server.service.Transactions(q.ctx, &q.call)
	return q.ok(http.StatusOK, member("transactions", each(open, func(id *string) value.Value {
		return value.Object(str("id", *id), str("state", api.TransactionRunning))
	})))
}

// runScript answers POST /transaction: a transaction in JavaScript, as clients of the AQL family send it.
func (q *request) runScript() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	params, _ := body.Get("params")
	s := functions.Script{Action: f.want("action"), Params: params}
	var warnings []string
	begin, err := decodeTransaction(body)
	declared := api.TransactionRequest(begin)
	declares := len(declared.Read)+len(declared.Write)+len(declared.Exclusive) > 0 || err != nil
	if !f.flag("allowImplicit", true) || declares && f.flagOr("allowImplicit") == nil && q.call.Has(edition.ScriptCollections) {
		s.Declared, f.err = &declared, cmp.Or(f.err, err)
	} else if len(declared.Read)+len(declared.Write)+len(declared.Exclusive) > 0 {
		s.OnWrite = undeclaredWriteWarning(&declared, &warnings)
	}
	if f.err != nil {
		return f.err
	}
	result, err := q.functions().RunScript(q.ctx, &q.call, &s)
	if err != nil {
		return err
	}
	if q.call.LacksFiles {
		warnings = append(warnings, api.LacksFilesWarning)
	}
	return q.ok(http.StatusOK, append(warningsMember(warnings), member("result", value.Lazy(result)))...)
}

func (q *request) getTransaction() error {
	return q.transactionState(q.server.service.TransactionStatus(q.ctx, &q.call, q.path.at(1)))
}

func (q *request) commitTransaction() error {
	return q.transactionState(run(q, command.Commit{Transaction: q.path.at(1)}))
}

func (q *request) abortTransaction() error {
	return q.transactionState(run(q, command.Abort{Transaction: q.path.at(1)}))
}

// transactionState answers how a transaction stands.
func (q *request) transactionState(state string, err error) error {
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Object(str("id", q.path.at(1)), str("status", state)))
}

// decodeTransaction reads the body of POST /transaction/begin.
func decodeTransaction(body value.Value) (command.Begin, error) {
	f := object(body)
	in := &fields{of: f.sub("collections")}
	list := func(name string) []string {
		if v, ok := in.of.Get(name); ok && v.Kind() == value.KindString { // one name alone
			return []string{v.Str()}
		}
		return in.texts(name)
	}
	r := command.Begin{Read: list("read"), Write: list("write"), Exclusive: list("exclusive"), Strict: !f.flag("allowImplicit", true)}
	both := &queryFields{top: f, options: &fields{}}
	r.LockTimeout = both.seconds("lockTimeout")
	r.MaxSize = f.integer("maxTransactionSize", 0, 0, math.MaxInt64)
	_ = f.flag("waitForSync", false)
	return r, both.errAlso(in)
}

// errAlso is err, or that of other fields.
func (f *queryFields) errAlso(other *fields) error {
	if err := f.err(); err != nil {
		return err
	}
	return other.err
}

func (q *request) beginTransaction() error {
	body, err := q.jsonOr(value.Object())
	if err != nil {
		return err
	}
	r, err := decodeTransaction(body)
	if err != nil {
		return err
	}
	id, err := run(q, r)
	if err != nil {
		return err
	}
	return q.result(http.StatusCreated, value.Object(str("id", id), str("status", api.TransactionRunning)))
}
