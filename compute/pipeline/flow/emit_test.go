package flow_test

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

// A downstream query sees exactly the published row: UUID() is not evaluated again.
func TestReadersSeeTheRowThatIsPublished(t *testing.T) {
	t.Parallel()
	plan := compile(t, `CREATE STREAM s (v LONG); CREATE SINK STREAM a (id STRING, b LONG);
INSERT INTO a SELECT UUID() AS id, v AS b FROM s; INSERT INTO o SELECT id, b FROM a;`)
	rows := plan.New().Do(&flow.Step{Events: []flow.Event{event(1, `{"v":1}`)}, Random: rand.NewPCG(1, 1).Uint64}).Rows
	if len(rows) != 2 || !bytes.Equal(rows[0].Text, rows[1].Text) {
		t.Errorf("%+v", rows)
	}
}
