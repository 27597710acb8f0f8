package apptest

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/s3test"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testprogram"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// numberFeeds offers 1, 2, 3 and so on through a broker, server-sent events and a bucket.
type numberFeeds struct {
	t      *testing.T
	broker *pahoClient
	bucket *s3test.Bucket
	last   atomic.Int64
}

func (f *numberFeeds) add() {
	n := f.last.Add(1)
	f.bucket.Put(fmt.Sprint(n), s3test.Object{Content: fmt.Sprintf(`{"v":%d}`, n)})
	f.broker.retain(fmt.Sprint("in/", n), fmt.Sprintf(`{"v":%d}`, n)) // the source may not have subscribed yet
}

func (f *numberFeeds) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	id, _ := strconv.ParseInt(r.Header.Get("Last-Event-ID"), 10, 64)
	for id++; id <= f.last.Load(); id++ {
		_, _ = fmt.Fprintf(w, "retry: 100\nid: %d\ndata: {\"v\":%[1]d}\n\n", id)
	}
}

// check waits until a location has all numbers from each source. Only the broker may repeat one.
func (f *numberFeeds) check(c *client.Client) {
	f.t.Helper()
	for _, name := range []string{"mqtt", "sse", "s3"} {
		until(f.t, "the numbers from "+name, func() string {
			messages, _, err := c.Stream("from_"+name).Read(f.t.Context(), client.FromEarliest, 1000, 0)
			numbers := map[string]bool{}
			for _, m := range messages {
				numbers[string(m.Value)] = true
			}
			if name != "mqtt" && len(messages) > len(numbers) {
				f.t.Fatalf("%s has delivered %v in %d messages", name, numbers, len(messages))
			}
			if int64(len(numbers)) != f.last.Load() {
				return fmt.Sprint(numbers, err)
			}
			return ""
		})
	}
}

// awaitLinkOwners waits until a location runs the connectors of the pipeline.
func awaitLinkOwners(t *testing.T, c *client.Client, location string) {
	t.Helper()
	for _, name := range []string{"p-a-inbox", "p-b-inbox", "p-c-inbox", "p-d-outbox", "p-e-outbox"} {
		until(t, "the owner of "+name, func() string {
			all, err := c.Stream(name).Subscriptions(t.Context())
			for _, s := range all {
				if strings.Contains(s.Name, ":kafka:") && len(s.Slices) == 1 && s.Slices[0].Home == location {
					return ""
				}
			}
			return fmt.Sprint(all, err)
		})
	}
}

// TestConnectorsAcrossLocations moves a pipeline with sources and sinks of MQTT, server-sent events and S3 to another location, and then loses
// that location with commits that no other has.
func TestConnectorsAcrossLocations(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	program := testprogram.Path(t, "mosquitto")
	port, folder := testport.Take(t, 1), t.TempDir()
	me, err := user.Current()
	must(t, err)
	file := filepath.Join(folder, "mosquitto.conf")
	must(t, os.WriteFile(file, fmt.Appendf(nil, siteConfig, port, me.Username, folder), 0o600))
	startMosquitto(t, program, file)
	feeds := &numberFeeds{t: t, broker: connectPaho(t, port, "feed"), bucket: s3test.Start(t)}
	events := httptest.NewServer(feeds)
	t.Cleanup(events.Close)
	consumer, archive := connectPaho(t, port, "consumer").subscribe("out", 1), s3test.Start(t)

	m := newMesh(t, []string{"SELVEDGE_FUNCTIONS_NETWORKS=127.0.0.1/32"})
	m.files, m.names, m.processes = m.files[:2], m.names[:2], m.processes[:2]
	for i := range m.files {
		m.launch(i)
		m.processes[i].waitReady()
	}
	here, there := at(t, m.port), at(t, m.port+1)
	_, err = here.DeployPipeline(t.Context(), "p", fmt.Sprintf(`@App:name('p')
CREATE SOURCE a WITH (type = 'mqtt', url = 'tcp://127.0.0.1:%d', topic = 'in/+', durability = '2') (v LONG); INSERT INTO from_mqtt SELECT v FROM a;
CREATE SOURCE b WITH (type = 'sse', receiver.url = '%s') (v LONG); INSERT INTO from_sse SELECT v FROM b;
CREATE SOURCE c WITH (%s) (v LONG); INSERT INTO from_s3 SELECT v FROM c;
CREATE SINK d WITH (type = 'mqtt', url = 'tcp://127.0.0.1:%[1]d', topic = 'out', map.payload = '{{v}}') (v LONG); INSERT INTO d SELECT v FROM c;
CREATE SINK e WITH (type = 's3', endpoint.url = '%[4]s', bucket.name = 'archive', flush.size = '1') (v LONG); INSERT INTO e SELECT v FROM c;`,
		port, events.URL, feeds.bucket.Options(), archive.URL))
	must(t, err)
	feeds.add()
	feeds.check(there)

	_, err = here.MovePipeline(t.Context(), "p", m.names[1])
	must(t, err)
	awaitLinkOwners(t, there, m.names[1])
	feeds.add()
	feeds.check(here)

	until(t, "equal digests", m.digestsDiffer)
	m.processes[0].kill()
	feeds.add()
	feeds.check(there)
	awaitPipelineStatus(t, there, "until a second location has the messages")
	m.processes[1].kill()
	m.launch(0)
	m.processes[0].waitReady()
	feeds.add()
	must(t, here.Evict(t.Context(), m.names[1]))
	_, err = here.MovePipeline(t.Context(), "p")
	must(t, err)
	feeds.check(here)
	for sent := map[string]bool{}; int64(len(sent)) < feeds.last.Load(); {
		sent[string(consumer.next().Payload)] = true
	}
	until(t, "all numbers in the archive", func() string {
		for n := range feeds.last.Load() {
			if got := archive.Contents(); !strings.Contains(got, fmt.Sprintf(`{"v":%d}`, n+1)) {
				return "only " + got
			}
		}
		return ""
	})
}
