package apptest

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestPipelinesCountOnceThroughKills publishes sales at three locations and kills the locations in turn, on a disk that loses
// unsynced writes. Afterwards the window totals of each pipeline must equal the sales in the stream: none is lost or counted
// twice. Two pipelines join each sale with its price document. The third merges the sales with another stream, on which it has
// its subscription. Just before each kill, the pipelines are moved away from the victim. SELVEDGE_PIPELINE_KILLS sets the
// number of kills.
func TestPipelinesCountOnceThroughKills(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	rounds := 3
	if text := os.Getenv("SELVEDGE_PIPELINE_KILLS"); text != "" {
		n, err := strconv.Atoi(text)
		must(t, err)
		rounds = n
	}
	m := newMesh(t, []string{"SELVEDGE_TEST_DISK=strict"})
	for i := range m.files {
		m.launch(i)
	}
	for _, p := range m.processes {
		p.waitReady()
	}
	m.createCollection("prices")
	for name, placement := range map[string]string{"totals": "origin", "together": "one"} {
		_, err := at(t, m.port).DeployPipeline(t.Context(), name, fmt.Sprintf(`@App:placement('%s')
CREATE STREAM sales (shop STRING, item STRING, pieces LONG); CREATE TABLE prices (_key STRING, price LONG);
INSERT INTO %s SELECT shop, count() AS n, sum(pieces * price) AS sum
FROM sales AS s JOIN prices AS p ON s.item == p._key WINDOW TUMBLING_TIME(200 ms) GROUP BY shop;`, placement, name))
		must(t, err)
	}
	_, err := at(t, m.port).DeployPipeline(t.Context(), "beside", `CREATE STREAM others (shop STRING, sum LONG); CREATE STREAM sales (shop STRING, pieces LONG, price LONG);
INSERT INTO both SELECT shop, sum FROM others; INSERT INTO both SELECT shop, pieces * price AS sum FROM sales;
INSERT INTO beside SELECT shop, count() AS n, sum(sum) AS sum FROM both WINDOW TUMBLING_TIME(200 ms) GROUP BY shop;`)
	must(t, err)
	for i := range m.names {
		until(t, "the last pipeline is at "+m.names[i], func() string {
			if _, err := at(t, m.port+i).Pipeline(t.Context(), "beside"); err != nil {
				return err.Error()
			}
			return ""
		})
	}
	for round := range rounds {
		m.sellAndKill(round)
	}
	for i, name := range []string{"totals", "together", "beside"} {
		until(t, name+" at "+m.names[i], func() string {
			want, all := m.salesTotalsAt(2-i, "sales")
			got, _ := m.salesTotalsAt(i, name)
			p, err := at(t, m.port+i).Pipeline(t.Context(), name)
			must(t, err)
			if len(want) != 2 || !maps.Equal(got, want) || p.Events != int64(all) || p.Late+p.Faults+p.Backlog != 0 {
				return fmt.Sprintf("%v, want %v: %+v", got, want, p)
			}
			for _, slice := range p.Slices { // each partition must be owned by one of the pipeline's locations
				if !slices.Contains(p.Locations, slice.Home) {
					return fmt.Sprintf("%s is at %s, want one of %v", slice.Name, slice.Home, p.Locations)
				}
			}
			return ""
		})
	}
}

type salesTotal struct{ N, Sum int }

// salesTotalsAt reads a stream of sales or of window totals at location i, and sums it by shop.
func (m *planetOfProcesses) salesTotalsAt(i int, stream string) (byShop map[string]salesTotal, messages int) {
	byShop = map[string]salesTotal{}
	for after := client.FromEarliest; ; {
		list, next, err := at(m.t, m.port+i).Stream(stream).Read(m.t.Context(), after, 1000, 0)
		must(m.t, err)
		if len(list) == 0 {
			return byShop, messages
		}
		for _, message := range list {
			var row struct {
				Shop                  string
				N, Sum, Pieces, Price int
			}
			must(m.t, json.Unmarshal(message.Value, &row))
			if row.Pieces > 0 {
				row.N, row.Sum = 1, row.Pieces*row.Price
			}
			byShop[row.Shop] = salesTotal{byShop[row.Shop].N + row.N, byShop[row.Shop].Sum + row.Sum}
		}
		after, messages = next, messages+len(list)
	}
}

// sellAndKill publishes sales at all locations, and kills one location while it does. It stores the price of each product with the sale.
func (m *planetOfProcesses) sellAndKill(round int) {
	ctx, stop := context.WithCancel(m.t.Context())
	defer stop()
	var sellers sync.WaitGroup
	for i, name := range m.names {
		sellers.Go(func() {
			c := at(m.t, m.port+i)
			for n := 1; ctx.Err() == nil; n++ {
				item, price := fmt.Sprint(name, "-", round, "-", n), n%7
				_, _ = c.Atomic(ctx, []client.Operation{ // errors are ignored: the stream shows which sales were committed
					{Op: "insert", Collection: "prices", Key: item, Document: map[string]any{"price": price}},
					{Op: "publish", Stream: "sales", Value: map[string]any{"shop": string(rune('a' + n%2)), "item": item, "pieces": 1 + n%3, "price": price}},
				}, client.WriteOptions{})
			}
		})
	}
	wait(300 * time.Millisecond)
	victim := round % len(m.names)
	for i, name := range []string{"totals", "together", "beside"} {
		_, err := at(m.t, m.port+(victim+1)%3).MovePipeline(m.t.Context(), name, m.names[(victim+1+i%2)%3], m.names[(victim+2-i%2)%3])
		must(m.t, err)
	}
	m.processes[victim].kill()
	stop()
	sellers.Wait()
	m.launch(victim)
	m.processes[victim].waitReady()
}

// TestPipelinesAndTheirCollection checks that rows which the output collection rejects become faults (dead letters), and that a
// pipeline waits without losing rows while its collection is missing.
func TestPipelinesAndTheirCollection(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := newMesh(t, nil)
	m.files, m.names, m.processes = m.files[:1], m.names[:1], m.processes[:1]
	m.launch(0)
	m.processes[0].waitReady()
	c := at(t, m.port)
	_, err := c.CreateCollection(t.Context(), client.CollectionSpec{Name: "small"})
	must(t, err)
	_, err = c.DeployPipeline(t.Context(), "small", "CREATE STREAM s (k STRING, v LONG); CREATE TABLE small (_key STRING, v LONG); INSERT INTO small SELECT k AS _key, v FROM s;")
	must(t, err)
	publish := func(keys ...string) {
		var list []client.StreamMessage
		for i, key := range keys {
			list = append(list, client.StreamMessage{Value: fmt.Appendf(nil, `{"k": %q, "v": %d}`, key, i)})
		}
		_, err := c.Stream("s").Publish(t.Context(), list...)
		must(t, err)
	}
	awaitState := func(documents, faults int64, blocked bool) {
		t.Helper()
		until(t, fmt.Sprint(documents, " documents"), func() string {
			n, _ := c.Count(t.Context(), "small") // 0 while the collection is missing
			p, err := c.Pipeline(t.Context(), "small")
			must(t, err)
			if n != documents || p.Faults != faults || (p.Waits != "") != blocked {
				return fmt.Sprintf("%d documents, %+v", n, p)
			}
			return ""
		})
	}
	publish("a", "no key/", "b", "nor this one/")
	awaitState(2, 2, false)
	must(t, c.DropCollection(t.Context(), "small"))
	publish("c")
	awaitState(0, 2, true)
	_, err = c.CreateCollection(t.Context(), client.CollectionSpec{Name: "small"})
	must(t, err)
	awaitState(1, 2, false)
	checkRedeploys(t, c, publish)
	checkFaultCycleEnds(t, c)
}

// checkFaultCycleEnds deploys two pipelines that read each other's faults and fail on them. The cycle must stop.
func checkFaultCycleEnds(t *testing.T, c *client.Client) {
	for name, other := range map[string]string{"ping": "pong", "pong": "ping"} {
		_, err := c.DeployPipeline(t.Context(), name, "CREATE SOURCE faults WITH (stream = '"+other+"-faults') (error LONG); INSERT INTO never SELECT error FROM faults;")
		must(t, err)
	}
	_, err := c.Stream("ping-faults").Publish(t.Context(), client.StreamMessage{Value: []byte(`{"error": "a text"}`)})
	must(t, err)
	until(t, "the cycle has ended", func() string {
		ping, err := c.Pipeline(t.Context(), "ping")
		must(t, err)
		pong, err := c.Pipeline(t.Context(), "pong")
		must(t, err)
		if faults := ping.Faults + pong.Faults; faults != 18 || ping.Backlog+pong.Backlog != 0 { // the first fault, 16 caused by other faults, and the one that ends the cycle
			return fmt.Sprint(faults, " faults")
		}
		return ""
	})
}

// checkRedeploys redeploys a pipeline with changed programs. Totals continue if their query is unchanged. Otherwise they start
// again, or the deployment is refused if Restart is false.
func checkRedeploys(t *testing.T, c *client.Client, publish func(keys ...string)) {
	const streams, totals = "CREATE STREAM s (k STRING, v LONG); ", "INSERT INTO totals SELECT k, count() AS n FROM s GROUP BY k; "
	deploy := func(text string, restart *bool) (client.Pipeline, error) {
		return c.DeployPipelineWith(t.Context(), "totals", text, client.PipelineOptions{Restart: restart})
	}
	after := client.FromEarliest
	publishAndWantCount := func(want int) {
		t.Helper()
		publish("x")
		list, next, err := c.Stream("totals").Read(t.Context(), after, 1, 20*time.Second)
		must(t, err)
		if after = next; len(list) != 1 || string(list[0].Value) != fmt.Sprintf(`{"k":"x","n":%d}`, want) {
			t.Fatalf("%v, want %d", list, want)
		}
	}
	p, err := deploy(streams+totals, nil)
	if must(t, err); !slices.Equal(p.Created, []string{"totals"}) || len(p.Warnings) != 0 {
		t.Errorf("%+v", p)
	}
	publishAndWantCount(1)
	publishAndWantCount(2)
	p, err = deploy("CREATE STREAM smal (v LONG); INSERT INTO copies SELECT v FROM smal; "+streams+totals, new(bool))
	if must(t, err); !slices.Equal(p.Created, []string{"smal", "copies"}) || len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0], "did you mean small?") {
		t.Errorf("%+v", p)
	}
	publishAndWantCount(3)
	other := streams + strings.Replace(totals, "count()", "count(v)", 1)
	if _, err = deploy(other, new(bool)); err == nil || !strings.Contains(err.Error(), "totals of totals begin again") {
		t.Error(err)
	}
	publishAndWantCount(4)
	if p, err = deploy(other, nil); err != nil || len(p.Warnings) != 1 {
		t.Errorf("%+v %v", p, err)
	}
	publishAndWantCount(1)
}
