package apptest

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestFunctionsOnPlanet triggers functions by a stream, a schedule and timers at three locations, one of which is killed. Each
// message, scheduled run and timer must take effect exactly once.
func TestFunctionsOnPlanet(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	g := &globalPlanet{planetOfProcesses: newMesh(t, []string{"SELVEDGE_TEST_DISK=strict"})}
	for i := range g.files {
		g.launch(i)
		g.processes[i].waitReady()
	}
	g.createCollection("done")
	g.createCollection("ticks")
	c := at(t, g.port)
	must(t, c.Stream("tasks").Create(t.Context(), client.StreamInfo{}))
	_, err := c.DeployFunction(t.Context(), client.Deployment{Name: "work", Stream: "tasks", Code: `export default (event, db) => { db.insert('done', {task: event.value}) }`})
	must(t, err)
	g.createCollection("reminded")
	_, err = c.DeployFunction(t.Context(), client.Deployment{Name: "remind", Code: `export default (event, db, { timers }) => {
  if (event.stream) db.insert('reminded', {n: event.value})
  else for (let i = 0; i < 10; i++) timers.after(100 * i, event.from + i)
}`})
	must(t, err)
	_, err = c.DeployFunction(t.Context(), client.Deployment{Name: "clock", Schedule: "every 1s", Code: `export default (event, db) => { db.insert('ticks', {at: event.value.scheduledAt}) }`})
	must(t, err)
	for i := range g.files {
		until(t, "the stream is everywhere", func() string {
			if _, err := at(t, g.port+i).Deployment(t.Context(), "clock"); err != nil {
				return err.Error()
			}
			return ""
		})
	}
	g.publish(0, 1, 2)
	for i := range g.files {
		must(t, at(t, g.port+i).CallFunction(t.Context(), "remind", map[string]int{"from": 10 * i}, nil))
	}
	g.processes[0].kill() // this location owns the schedule and the timers
	g.publish(1, 2)
	g.launch(0)
	g.processes[0].waitReady()
	g.publish(0)
	g.awaitHandled(1, g.published)
	until(t, "each timer fires once", func() string {
		var rows []int
		if err := at(t, g.port+2).QueryAll(t.Context(), client.Query{Text: "FOR d IN reminded COLLECT n = d.n WITH COUNT INTO times RETURN times"}, &rows); err != nil {
			return err.Error()
		}
		for _, n := range rows {
			if n != 1 {
				t.Fatalf("the function was called %d times for one timer", n)
			}
		}
		if len(rows) != 10*len(g.files) {
			return fmt.Sprintf("%d of %d timers have fired", len(rows), 10*len(g.files))
		}
		return ""
	})
	seen := 0
	until(t, "the schedule goes on", func() string {
		var rows []int
		if err := at(t, g.port+2).QueryAll(t.Context(), client.Query{Text: "FOR d IN ticks COLLECT at = d.at WITH COUNT INTO n RETURN n"}, &rows); err != nil {
			return err.Error()
		}
		for _, n := range rows {
			if n != 1 {
				t.Fatalf("the function ran %d times for one moment", n)
			}
		}
		if seen == 0 {
			seen = len(rows)
		}
		if len(rows) < seen+2 {
			return fmt.Sprintf("%d times, and %d before", len(rows), seen)
		}
		return ""
	})
}
