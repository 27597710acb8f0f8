package fabric

import "errors"

// Refusals are the constraint violations that failed the commits of earlier runs of a transaction.
//
// Constraints (schema.Promises) are normally deferred to the commit, where a user's function can no longer catch the error. So the function is
// run again, and the write that caused the violation is checked immediately. Other writes stay deferred, so that those which are valid
// only at the end still succeed.
//
// Each refusal of the same kind of constraint widens the immediate checks, so the number of runs does not grow with the number of writes:
//   - after one in a collection, they cover the refused document and that collection's documents with generated keys;
//   - after two in a collection, the whole collection;
//   - after three anywhere, all collections.
type Refusals []*Error

// maxRefusals bounds the reruns for one kind of constraint. After three refusals every write is checked immediately, so a further one
// means that the transaction has lost a race with another.
const maxRefusals = 5

// constraintKind maps an error code to one code for each kind of constraint. It returns "" for errors that no deferred check causes.
func constraintKind(code Code) Code {
	switch code {
	case StillReferenced:
		return ReferenceMissing
	case UniqueViolated, OutOfBounds, InvariantBroken, ReferenceMissing, NotRaised, Sealed:
		return code
	}
	return ""
}

// Add records the error of a commit, and reports whether another run can find the write that caused it.
func (r *Refusals) Add(err error) bool {
	var e *Error
	if !errors.As(err, &e) || constraintKind(e.Code) == "" {
		return false
	}
	*r = append(*r, e)
	ofKind, _, _ := r.count(e.Code, "", "")
	return ofKind <= maxRefusals
}

// count returns how many refusals have the same kind as code, how many of those are in the collection, and how many of those have the key.
func (r *Refusals) count(code Code, collection, key string) (ofKind, ofCollection, ofDocument int) {
	for _, e := range *r {
		if constraintKind(e.Code) != constraintKind(code) {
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

// EnableChecks turns on immediate checks in a new transaction, for the writes that the refusals cover.
func (r *Refusals) EnableChecks(t *Tx) {
	if len(*r) > 0 {
		t.checks.immediate, t.checks.only = true, r
	}
}

// defers reports whether the error of an immediate check is left to the commit. A nil receiver defers nothing.
func (r *Refusals) defers(err error, d *writing, generated bool) bool {
	if r == nil || constraintKind(CodeOf(err)) == "" {
		return false
	}
	ofKind, ofCollection, ofDocument := r.count(CodeOf(err), d.collection.Name, d.key)
	return ofKind < 3 && ofCollection < 2 && ofDocument == 0 && (ofCollection == 0 || !generated)
}

// CheckWrites returns the error with which a constraint would refuse the commit, judged by what this location knows. It commits nothing.
func (t *Tx) CheckWrites() error {
	defer func(before txChecks) { t.checks = before }(t.checks)
	t.checks.immediate = true
	for _, d := range t.state.docs {
		if t.written[d] == nil {
			continue
		}
		if _, err := t.record(d); err != nil { // it finds the counters that leave their bounds
			return err
		}
		if err := checkWrite(t, d, t.present(d)); err != nil { // present returns the document as it was when the transaction began
			return err
		}
	}
	return nil
}
