package fabric

import "errors"

// Refusals are the errors with which promises have refused earlier runs of a transaction. In the next run the writes that caused them fail at once, and
// the other writes are checked at the commit as usual, so that those which are valid only at the end still succeed.
//
// The first refusal of a kind in a collection selects its document and those with generated keys. The second selects the collection, and the
// third of a kind all collections. So the number of runs does not grow with the number of writes.
type Refusals []*Error

// maxRefusals bounds the runs for one kind of promise. Those beyond the third have lost a race with another transaction.
const maxRefusals = 5

// promiseKind gives the same code for the errors of one kind of promise, and "" for errors that no deferred check causes.
func promiseKind(code Code) Code {
	switch code {
	case StillReferenced:
		return ReferenceMissing
	case UniqueViolated, OutOfBounds, InvariantBroken, ReferenceMissing, NotRaised, Sealed:
		return code
	}
	return ""
}

// Add notes the error of a commit, and reports whether another run can find the write that caused it.
func (r *Refusals) Add(err error) bool {
	var e *Error
	if !errors.As(err, &e) || promiseKind(e.Code) == "" {
		return false
	}
	*r = append(*r, e)
	ofKind, _, _ := r.count(e.Code, "", "")
	return ofKind <= maxRefusals
}

// count counts the refusals of a kind, those of them in a collection, and those of a document.
func (r *Refusals) count(code Code, collection, key string) (ofKind, ofCollection, ofDocument int) {
	for _, e := range *r {
		if promiseKind(e.Code) != promiseKind(code) {
			continue
		}
		if ofKind++; e.Collection == collection {
			if ofCollection++; e.Key == key {
				ofDocument++
			}
		}
	}
	return ofKind, ofCollection, ofDocument
}

// CheckIn makes the selected writes of a new transaction fail at once when they break their promise.
func (r *Refusals) CheckIn(t *Tx) {
	if len(*r) > 0 {
		t.checks.immediate, t.checks.only = true, r
	}
}

// defers reports whether the error of an immediate check is left to the commit. Without refusals no error is.
func (r *Refusals) defers(err error, d *writing, generated bool) bool {
	if r == nil || promiseKind(CodeOf(err)) == "" {
		return false
	}
	ofKind, ofCollection, ofDocument := r.count(CodeOf(err), d.collection.Name, d.key)
	return ofKind < 3 && ofCollection < 2 && ofDocument == 0 && (ofCollection == 0 || !generated)
}

// CheckWrites gives the error with which a promise would refuse the commit, judged by what this location knows. It commits nothing.
func CheckWrites(t *Tx) error {
	defer func(before txChecks) { t.checks = before }(t.checks)
	t.checks.immediate = true
	for _, d := range t.state.docs {
		if t.written[d] == nil {
			continue
		}
		if _, err := t.record(d); err != nil { // it finds the counters that leave their bounds
			return err
		}
		if err := checkWrite(t, d, t.present(d)); err != nil {
			return err
		}
	}
	return nil
}
