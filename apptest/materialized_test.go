package apptest

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// writerRow is a row of the materialized query of the test.
type writerRow struct {
	Writer  string `json:"writer"`
	Written int    `json:"written"`
	Highest int    `json:"highest"`
}

const perWriter = `FOR d IN c LET parts = SPLIT(d.id, "-") COLLECT writer = CONCAT(parts[1], "-", parts[2]) ` +
	`AGGREGATE written = COUNT(), highest = MAX(TO_NUMBER(parts[3])) RETURN {writer, written, highest}`

// TestMaterializedQueriesSurviveKills writes at two locations, kills them in turn, and compares the materialized rows with the
// query's result: no write is lost or counted twice. It then checks that clients read their own writes in those rows.
func TestMaterializedQueriesSurviveKills(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := newMesh(t, []string{"SELVEDGE_TEST_DISK=strict"})
	m.files, m.names, m.processes = m.files[:2], m.names[:2], m.processes[:2]
	for i := range m.files {
		m.launch(i)
		m.processes[i].waitReady()
	}
	m.createCollection("c")
	created, err := at(t, m.port).CreateCollection(t.Context(), client.CollectionSpec{Name: "per_writer", Materialized: perWriter})
	must(t, err)
	if created.Upkeep == nil || !created.Upkeep.Incremental {
		t.Fatalf("the materialized query is %+v", created)
	}
	r := &recorder{acknowledged: map[string]bool{}, attempted: map[string]bool{}}
	for round := range 4 {
		if wrong := m.killOnce(r, round, round%2, time.Duration(200+150*round)*time.Millisecond); wrong != "" {
			t.Fatalf("round %d: %s", round, wrong)
		}
		if wrong := m.checkContent(r); wrong != "" {
			t.Fatalf("round %d: %s", round, wrong)
		}
		m.awaitMaterializedRows(round)
	}
	for i := range m.names {
		c := at(t, m.port+i)
		for n := range 50 {
			_, err := c.Insert(t.Context(), "c", map[string]string{"id": fmt.Sprintf("x-own-%d-%d", i, n)}, client.WriteOptions{})
			must(t, err)
			var row writerRow
			if _, err := c.Get(t.Context(), "per_writer", fmt.Sprintf("own-%d", i), &row); err != nil || row.Written != n+1 || row.Highest != n {
				t.Fatalf("%s: after %d writes the row is %+v: %v", m.names[i], n+1, row, err)
			}
		}
	}
}

// awaitMaterializedRows waits until the rows of both locations are the result of the query.
func (m *planetOfProcesses) awaitMaterializedRows(round int) {
	m.t.Helper()
	for i, name := range m.names {
		until(m.t, fmt.Sprintf("round %d, the rows at %s", round, name), func() string {
			var rows, result []writerRow
			c := at(m.t, m.port+i)
			err := c.QueryAll(m.t.Context(), client.Query{Text: "FOR w IN per_writer SORT w.writer RETURN w"}, &rows)
			if err == nil {
				err = c.QueryAll(m.t.Context(), client.Query{Text: "FOR w IN (" + perWriter + ") SORT w.writer RETURN w"}, &result)
			}
			if err != nil || len(result) == 0 || !reflect.DeepEqual(rows, result) {
				return fmt.Sprintf("%v, the result is %v: %v", rows, result, err)
			}
			return ""
		})
	}
}
