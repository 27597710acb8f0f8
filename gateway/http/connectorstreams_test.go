package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// TestRightsToStreamsOfConnectors checks access to the internal streams of pipeline sources and sinks. The pipelines do not
// run, so nothing is dialled.
func TestRightsToStreamsOfConnectors(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const kafka = `WITH (type = 'kafka', bootstrap.servers = '127.0.0.1:1', topic = 't') (v LONG);`
		w.deployPipeline("from", `@App:name('from') CREATE SOURCE k `+kafka+` INSERT INTO out SELECT v FROM k;`)
		w.deployPipeline("to", `@App:name('to') CREATE STREAM private (v LONG); CREATE SINK k `+kafka+` INSERT INTO k SELECT v FROM private;`)
		w.deployPipeline("asks", `@App:name('asks') CREATE STREAM open (v LONG); CREATE SINK q WITH (type = 'restql-call', restql.name = 'q', sink.id = 'q') (v LONG);
		CREATE SOURCE r WITH (type = 'restql-call-response', sink.id = 'q') (v LONG); INSERT INTO q SELECT v FROM open; INSERT INTO out SELECT v FROM r;`)
		w.good(202, "POST", base+"/streams/to-my-outbox", "")
		for name, c := range map[string]struct{ role, denied string }{
			"reader": {`{"fabric":["read"]}`, ""},
			"except": {`{"fabric":["read"],"collections":{"private":[]}}`, "to-k-outbox asks-r-inbox asks-http"},
			"data":   {`{"collections":{"*":["read"]}}`, "from-k-inbox from-faults"},
		} {
			caller := w.caller(name, c.role)
			for _, stream := range []string{"from-k-inbox", "from-faults", "to-k-outbox", "asks-r-inbox", "asks-http", "to-my-outbox"} {
				if got, want := w.canReadStream(stream, caller), !strings.Contains(c.denied, stream); got != want {
					t.Errorf("the role %s reads %s: %v, want %v", name, stream, got, want)
				}
			}
		}
		writer := w.caller("writer", `{"fabric":["read","write"]}`)
		for stream, want := range map[string]int{"from-k-inbox": 403, "to-k-outbox": 403, "asks-r-inbox": 403, "to-my-outbox": 202} {
			if got := w.call("POST", base+"/streams/"+stream+"/messages", `[{"value":{"v":1}}]`, writer...); got.status != want {
				t.Errorf("a writer publishes to %s: %d %s, want %d", stream, got.status, got.body, want)
			}
		}
	})
}
