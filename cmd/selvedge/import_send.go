package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/client"
)

// `selvedge import` sends its input in batches, and records its progress in a state file. A run that resumes an interrupted one may resend
// rows that the server has already stored. These should be neither stored twice nor reported as duplicates.

// maxResendAge leaves a margin below the ten minutes for which a location remembers an Idempotency-Key.
const maxResendAge = 8 * time.Minute

// checkResend refuses to resend rows that neither their keys nor an Idempotency-Key would keep from being stored twice.
func (r *importRun) checkResend() error {
	s := r.state
	if !r.rejectsUserKeys || r.timeSeries || r.collectionMissing || s.SentEnd <= s.Rows || r.flags.force || time.Since(time.UnixMilli(s.SentAt)) < maxResendAge {
		return nil
	}
	return advise(fmt.Errorf("cannot resume: rows %d to %d may be imported already, and the location no longer recognizes them, because %s takes no keys from an import",
		s.Rows+1, s.SentEnd, r.flags.to), "remove those rows if the collection has them; --resume --force then sends them again")
}

// send imports rows of the batch that begins at row index first, and returns those that the server refused. If a row's content makes the
// whole call fail, it bisects the call to isolate that row.
//
// One input line can hold many rows, so keySuffix distinguishes the Idempotency-Keys of halves that begin within the same line. It is
// otherwise empty, so that the keys match those of a run that an earlier release began.
func (r *importRun) send(ctx context.Context, first int64, rows []indexedRow, keySuffix string) ([]indexedRow, error) {
	if len(rows) == 0 {
		return nil, nil
	}
	if slices.ContainsFunc(rows, func(row indexedRow) bool { return row.hasFiles }) { // a resumed run sends other descriptors
		keySuffix = "-" + rand.Text()
	}
	items, err := r.client.InsertMany(ctx, r.flags.to, jsonArray(rows), client.WriteOptions{
		Overwrite: r.flags.overwrite, IdempotencyKey: fmt.Sprintf("%s-%d-%d-%d-%t", r.state.idempotencyPrefix(), first, rows[0].Line, len(rows), r.flags.overwrite) + keySuffix})
	if refusal := asContentError(err); refusal != nil {
		if len(rows) == 1 {
			rows[0].Err = refusal
			return rows, nil
		}
		half := len(rows) / 2
		left, err := r.send(ctx, first, rows[:half], keySuffix)
		if err != nil {
			return nil, err
		}
		rightSuffix := ""
		if rows[half].Line == rows[half-1].Line {
			rightSuffix = fmt.Sprintf("-%d", rows[half].index)
		}
		right, err := r.send(ctx, first, rows[half:], rightSuffix)
		return slices.Concat(left, right), err // left may share its array with rows
	}
	if err != nil {
		return nil, err
	}
	r.anyAccepted.Store(true)
	if len(items) != len(rows) {
		return nil, fmt.Errorf("the server returned %d results for %d rows", len(items), len(rows))
	}
	for i := range slices.Backward(items) {
		if item := &items[i]; item.Err == nil && item.Key != "" {
			// A resumed import looks this document up, to detect that a restore from backup has lost imported rows.
			rows[i].lastWritten = &witness{item.Key, item.Rev, rows[i].Line}
			break
		}
	}
	return r.refusedRows(ctx, rows, items)
}

// refusedRows returns the rows that the server refused. A row whose outcome is still unknown after
// retries ends the run instead, and a later run resends it.
func (r *importRun) refusedRows(ctx context.Context, rows []indexedRow, items []client.Item) ([]indexedRow, error) {
	for i, item := range items {
		if item.Err != nil && item.Err.Undecided() {
			return nil, fmt.Errorf("the outcome of line %d is unknown: %w", rows[i].Line, item.Err)
		}
	}
	var refused []indexedRow
	for i, item := range items {
		if item.Err == nil {
			continue
		}
		imported, err := r.alreadyImported(ctx, &rows[i], item.Err)
		if err != nil {
			return nil, err
		}
		if !imported {
			rows[i].Err = item.Err
			refused = append(refused, rows[i])
		}
	}
	return refused, nil
}

// isUnreachable reports whether a row was refused only because a location that must approve the write did not answer. The row is not bad,
// so it is never skipped. That location stores the row's geo-partition (region), is the single writer of a linearizable document
// ("home-unreachable"), holds escrow of a bounded counter ("rights-unreachable"), or must confirm the answer ("deputy-unreachable").
func isUnreachable(row indexedRow) bool {
	var refusal *client.Error
	return regionUnavailable(row.Err) || errors.As(row.Err, &refusal) &&
		(refusal.Code == "home-unreachable" || refusal.Code == "rights-unreachable" || refusal.Code == "deputy-unreachable")
}

// codeDuplicateKey is the server's error code for a row whose _key already exists.
const codeDuplicateKey = "duplicate-key"

// alreadyImported reports whether a row that was refused for its _key was imported earlier.
// A run may have ended between the server's commit and the update of the state file, and the
// server forgets Idempotency-Keys after ten minutes. A generated key identifies the row. For
// a key from the input, the content is compared.
func (r *importRun) alreadyImported(ctx context.Context, row *indexedRow, refusal *client.Error) (bool, error) {
	switch {
	case refusal.Code != codeDuplicateKey:
		return false, nil
	case row.generatedKey:
		return true, nil
	case row.index >= r.previousSentEnd || slices.Contains(r.ahead.Refused, row.index): // no earlier run sent the row, or the server refused it then
		return false, nil
	}
	var sent, stored map[string]any
	if err := unmarshalExact(row.Document, &sent); err != nil {
		return false, err
	}
	key, _ := sent["_key"].(string)
	var text json.RawMessage
	if _, err := r.client.Get(ctx, r.flags.to, key, &text); err != nil {
		if client.IsNotFound(err) {
			err = nil // removed since
		} else if asContentError(err) != nil {
			err = nil // the read needs a key with a geo-partition prefix, so the row is reported as a duplicate
		}
		return false, err
	}
	if err := unmarshalExact(text, &stored); err != nil {
		return false, err
	}
	for _, name := range []string{"_id", "_key", "_rev"} {
		delete(sent, name)
		delete(stored, name)
	}
	if row.hasFiles && haveSameFiles(row.Document, text) {
		stored[client.FilesMember] = sent[client.FilesMember]
	}
	return sameContent(sent, stored), nil
}

// sameContent compares two results of unmarshalExact. Two integers must have the same
// digits. Other numbers are compared as doubles, so that 1.0 equals 1.
func sameContent(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, sameContent)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, sameContent)
	case json.Number:
		if b, ok := b.(json.Number); ok && strings.ContainsAny(string(a+b), ".eE") {
			x, errA := a.Float64()
			y, errB := b.Float64()
			return errA == nil && errB == nil && x == y
		}
	}
	return a == b
}

// asContentError returns the server's error if the request's content caused it. It returns nil for other causes, such as the
// caller's permissions or the location's state.
func asContentError(err error) *client.Error {
	var refusal *client.Error
	if !errors.As(err, &refusal) {
		return nil
	}
	switch refusal.Status {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity:
		return refusal
	}
	return nil
}
