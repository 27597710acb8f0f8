package action

import (
	"encoding/json"
	"iter"
	"sort"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/rows"
)

// Tx is one attempt of a transaction. A document's revision contains the commit timestamp, so until the commit the revisions of
// written documents contain a placeholder.
type Tx struct {
	HostCall       func(method string, arguments []byte) []byte // answers a database call from JavaScript; see quickjs.Host
	HasPlaceholder func(text string) bool                       // reports whether text contains a placeholder revision, which the commit replaces
}

// Transact runs do in a transaction, commits it unless do fails, and runs do again after a conflict. revise replaces the
// placeholder revisions in a text with the committed ones.
type Transact func(do func(Tx) error) (revise func([]byte) []byte, err error)

// transaction runs Transact as a coroutine, because its body is a series of host calls and not a Go function.
type transaction struct {
	next func() (Tx, bool) // ends an attempt, and returns the next one if there is one
	stop func()

	attempt     Tx
	commit      bool   // whether the attempt commits or rolls back when next resumes it
	placeholder string // stands for the commit timestamp in revisions; empty if no answer of this attempt contained it
	revise      func([]byte) []byte
	err         error
}

// Transactions runs the transactions of an action one after another.
type Transactions struct {
	Transact Transact
	tx       *transaction // nil between transactions
}

// Ask answers a host call that uses the database, or ends a transaction.
func (c *Transactions) Ask(method string, arguments []byte) ([]byte, error) {
	if method == quickjs.AskCommit || method == quickjs.AskRollback {
		return c.endTransaction(method == quickjs.AskCommit)
	}
	return c.callDatabase(method, arguments)
}

// IsOpen reports whether a transaction has begun and not ended.
func (c *Transactions) IsOpen() bool { return c.tx != nil }

// Placeholder returns the text that stands for the commit in the answers of the open transaction, if one has shown it.
func (c *Transactions) Placeholder() string {
	if c.tx == nil {
		return ""
	}
	return c.tx.placeholder
}

// callDatabase answers a host call in the open transaction, and begins one if necessary.
func (c *Transactions) callDatabase(method string, arguments []byte) ([]byte, error) {
	if c.tx == nil {
		c.tx = beginTransaction(c.Transact)
	}
	t := c.tx
	if t.err != nil { // the transaction could not begin
		return nil, t.err
	}
	answer := t.attempt.HostCall(method, arguments)
	if text := string(answer); t.placeholder == "" && t.attempt.HasPlaceholder(text) {
		end := sort.Search(len(text), func(n int) bool { return t.attempt.HasPlaceholder(text[:n]) })
		t.placeholder = text[end-rows.StampLen : end]
	}
	return answer, nil
}

func beginTransaction(transact Transact) *transaction {
	t := &transaction{}
	t.next, t.stop = iter.Pull(func(yield func(Tx) bool) {
		t.revise, t.err = transact(func(attempt Tx) error {
			if t.placeholder = ""; yield(attempt) && t.commit {
				return nil
			}
			return errcode.Fail(errcode.TransactionAborted, "the action has rolled it back")
		})
	})
	t.attempt, _ = t.next()
	return t
}

// endTransaction ends an attempt. The answer tells the action whether to run its callback again, and how revisions have changed.
func (c *Transactions) endTransaction(commit bool) ([]byte, error) {
	t := c.tx
	if t == nil { // the callback has not used the database
		return []byte("{}"), nil
	}
	t.commit = commit
	if attempt, again := t.next(); again {
		t.attempt = attempt
		return []byte(`{"again":true}`), nil
	}
	c.tx = nil
	switch {
	case t.err != nil && (commit || errcode.From(t.err).Code != errcode.TransactionAborted):
		return nil, t.err
	case !commit || t.placeholder == "":
		return []byte("{}"), nil
	}
	return json.Marshal(map[string]string{"placeholder": t.placeholder, "stamp": string(t.revise([]byte(t.placeholder)))})
}

// Rollback aborts the open transaction, if there is one, after the JavaScript code has ended.
func (c *Transactions) Rollback() {
	if c.tx != nil {
		c.tx.stop()
		c.tx = nil
	}
}
