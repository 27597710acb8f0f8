package apptest

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestKafkaAcrossLocations runs a pipeline that writes a running count and sum of one Kafka topic to another. Each record must
// count exactly once across a crash, a move of the pipeline and an eviction.
func TestKafkaAcrossLocations(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(3, "in"), kfake.SeedTopics(1, "out"))
	must(t, err)
	defer cluster.Close()
	address := cluster.ListenAddrs()[0]
	broker, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(time.Second/4))
	must(t, err)
	defer broker.Close()
	topics := &numberedTopics{t: t, broker: broker}

	m := newMesh(t, []string{"SELVEDGE_FUNCTIONS_NETWORKS=127.0.0.1/32"})
	m.files, m.names, m.processes = m.files[:2], m.names[:2], m.processes[:2]
	for i := range m.files {
		m.launch(i)
		m.processes[i].waitReady()
	}
	here, there := at(t, m.port), at(t, m.port+1)
	program := `@App:name('p') CREATE SOURCE a WITH (type = 'kafka', bootstrap.servers = '%s', topic.list = '%s') (v LONG);
CREATE SINK b WITH (type = 'kafka', bootstrap.servers = '%[1]s', topic = 'out') (n LONG, total LONG); INSERT INTO b SELECT count() AS n, sum(v) AS total FROM a;`
	_, err = here.DeployPipeline(t.Context(), "p", fmt.Sprintf(program, address, "missing"))
	must(t, err)
	awaitPipelineStatus(t, there, "the topic missing does not exist")
	_, err = here.DeployPipeline(t.Context(), "p", fmt.Sprintf(program, address, "in"))
	must(t, err)

	killed := make(chan struct{})
	cluster.ControlKey(int16(kmsg.EndTxn), func(kmsg.Request) (kmsg.Response, error, bool) { // the broker commits, and the location never learns of it
		cluster.DropControl()
		m.processes[0].kill()
		close(killed)
		return nil, nil, false
	})
	topics.produce()
	select {
	case <-killed:
	case <-time.After(patience):
		t.Fatal("the sink commits nothing")
	}
	m.launch(0)
	m.processes[0].waitReady()
	topics.produce()
	topics.check()

	topics.produce()
	_, err = here.MovePipeline(t.Context(), "p", m.names[1])
	must(t, err)
	topics.produce()
	topics.check()

	until(t, "equal digests", m.digestsDiffer)
	m.processes[0].kill() // the pipeline's next commits then have no second copy, so the eviction discards them
	topics.produce()
	awaitPipelineStatus(t, there, "until a second location has them")
	m.processes[1].kill()
	m.launch(0)
	m.processes[0].waitReady()
	topics.produce()
	must(t, here.Evict(t.Context(), m.names[1]))
	_, err = here.MovePipeline(t.Context(), "p")
	must(t, err)
	topics.check()
}

func awaitPipelineStatus(t *testing.T, c *client.Client, want string) {
	t.Helper()
	until(t, "the status of the pipeline", func() string {
		if info, err := c.Pipeline(t.Context(), "p"); !strings.Contains(fmt.Sprint(info), want) {
			return fmt.Sprint(info, err)
		}
		return ""
	})
}

// numberedTopics writes 1, 2, 3 and so on to the topic "in", and reads their running count and sum from the topic "out".
type numberedTopics struct {
	t              *testing.T
	broker         *kgo.Client
	produced, seen int
}

func (n *numberedTopics) produce() {
	var records []*kgo.Record
	for range 500 {
		n.produced++
		records = append(records, &kgo.Record{Topic: "in", Key: fmt.Append(nil, n.produced), Value: fmt.Appendf(nil, `{"v":%d}`, n.produced)})
	}
	must(n.t, n.broker.ProduceSync(n.t.Context(), records...).FirstErr())
}

func (n *numberedTopics) check() {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	defer cancel()
	last := ""
	for n.seen < n.produced && ctx.Err() == nil {
		for _, r := range n.broker.PollFetches(ctx).Records() {
			if n.seen, last = n.seen+1, string(r.Value); !strings.HasPrefix(last, fmt.Sprintf(`{"n":%d,`, n.seen)) {
				n.t.Fatalf("record %d is %s", n.seen, last)
			}
		}
	}
	if want := fmt.Sprintf(`{"n":%d,"total":%d}`, n.produced, n.produced*(n.produced+1)/2); last != want {
		n.t.Fatalf("the last record is %s, want %s", last, want)
	}
}
