package query_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/rows"
)

type fullError struct{}

func (fullError) Error() string         { return "no room" }
func (fullError) TransactionFull() bool { return true }

type fullTransaction struct{ rows.Transaction }

func (fullTransaction) Write(rows.Write) (rows.Written, error) { return rows.Written{}, fullError{} }

func TestIgnoreErrorsDoesNotHideAFullTransaction(t *testing.T) {
	t.Parallel()
	b := newPeople(t)
	for _, write := range []string{"INSERT {}", "REMOVE 'k001'", "UPSERT {n: 1} INSERT {} UPDATE {}"} {
		r := b.request(write + " IN p OPTIONS {ignoreErrors: true}")
		tx, err := r.Store.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		r.Transaction = fullTransaction{tx}
		if _, err := b.engine.Start(t.Context(), r); err == nil || !strings.Contains(err.Error(), "no room") {
			t.Errorf("%s: %v", write, err)
		}
		_ = tx.Close()
	}
}
