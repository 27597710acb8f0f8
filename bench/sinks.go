package bench

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/node"
)

// sinkBatch is the number of rows that are published together.
const sinkBatch = 1000

// allowLoopback lets sinks reach the server of the workload.
func allowLoopback(cfg *node.Config) { cfg.Functions.Networks = []string{"127.0.0.1/32"} }

// sinks measures the processor time per row that a pipeline sends to a saved query or an HTTP server, for o.Documents rows and a tenth as many.
// The server runs in this process, so its time counts too.
func sinks(l *location, o Options) (r Result, err error) {
	r.Name = "sinks"
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	c, err := begin(l.service)
	if err == nil {
		_, err = l.service.CreateCollection(context.Background(), c, api.CollectionRequest{Name: "stored"})
	}
	if err == nil {
		_, err = l.service.SaveQuery(context.Background(), c, &api.SaveRequest{Name: "store", Text: "INSERT {v: @v} INTO stored"})
	}
	if err != nil {
		return r, err
	}
	for kind, options := range map[string]string{"query": "type = 'query-worker', query.worker.name = 'store'", "http": "type = 'http', publisher.url = '" + server.URL + "'"} {
		var costs [3]float64 // the first is the warm-up
		for i, rows := range []int{o.Documents / 100, o.Documents / 10, o.Documents} {
			if costs[i], err = sinkCost(l.service, c, fmt.Sprint(kind, i), options, max(rows, 1)); err != nil {
				return r, err
			}
		}
		r.set(kind+"_cpu_us_per_row", costs[2])
		r.set(kind+"_cpu_us_per_row_tenth", costs[1])
		r.set(kind+"_cost_of_ten_times", 10*costs[2]/costs[1])
	}
	return r, nil
}

// sinkCost sends rows through a new pipeline, and returns the microseconds of processor time for each.
func sinkCost(s *api.Service, c *api.Call, name, options string, rows int) (float64, error) {
	ctx, before := context.Background(), cpu()
	text := fmt.Sprintf("CREATE STREAM %s (v LONG); CREATE SINK target WITH (%s) (v LONG); INSERT INTO target SELECT v FROM %[1]s;", name, options)
	if _, err := pipelines.Of(s).Deploy(ctx, c, pipelines.DeployRequest{Name: name, Text: text, Active: true}); err != nil {
		return 0, err
	}
	for batch := range slices.Chunk(slices.Repeat([]api.StreamMessage{{JSON: true, Payload: []byte(`{"v":1}`)}}, rows), sinkBatch) {
		if _, err := api.StreamsOf(s).Publish(ctx, c, name, batch); err != nil {
			return 0, err
		}
	}
	env := functions.CallEnv(s, c)
	outbox, err := env.StoredSubscriptions("pipeline-" + name + ":") // the queue of rows that the sink has yet to send
	if err != nil || len(outbox) != 1 {
		return 0, errors.Join(err, errors.New("the pipeline has no outbox"))
	}
	for deadline := time.Now().Add(time.Hour); time.Now().Before(deadline); time.Sleep(250 * time.Millisecond) {
		info, err := pipelines.Of(s).Get(ctx, c, name)
		if err != nil || info.FaultMessages > 0 {
			return 0, errors.Join(err, fmt.Errorf("%s has %d faults", name, info.FaultMessages))
		}
		waiting, err := env.DB.Backlog(ctx, outbox[0].Stream, outbox[0].Name)
		if err != nil || waiting == 0 && int(info.Counts.Rows) == rows {
			return (cpu() - before) * 1e6 / float64(rows), err
		}
	}
	return 0, fmt.Errorf("%s has not sent %d rows within an hour", name, rows)
}
