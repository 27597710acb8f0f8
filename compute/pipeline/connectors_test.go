package pipeline_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/value"
)

const kafkaSource = "type = 'kafka', bootstrap.servers = 'a:1', topic.list = 't'"

func readSource(options string) (*pipeline.Program, error) {
	return pipeline.Read("@App:name('p') CREATE SOURCE s WITH (" + options + ") (v LONG, w STRING); INSERT INTO out SELECT v FROM s;")
}

func TestConnectorErrorsSayWhatToWrite(t *testing.T) {
	t.Parallel()
	for options, want := range map[string]string{
		"type = 'kafka', bootstrap.servers = 'a'":                        "with their ports",
		"type = 'kafka', bootstrap.servers = 'a:1'":                      "write topic.list",
		kafkaSource + ", broker.hosts = '*:9092'":                        "with their ports",
		kafkaSource + ", optional.configuration = 'sasl.jaas.config:x'":  "as secrets",
		kafkaSource + ", optional.configuration = 'isolation.level:x'":   "lists the settings",
		kafkaSource + ", sasl.username = 'ann'":                          "SASL_SSL",
		kafkaSource + ", security.protocol = 'SASL_SSL'":                 "sasl.password.secret",
		kafkaSource + ", ssl.ca.secret = 'ca'":                           "'SSL'",
		kafkaSource + ", is.binary.message = 'true'":                     "records are JSON",
		kafkaSource + ", topic.offsets.map = 'other=1'":                  "to topic.list",
		kafkaSource + ", stream = 'other'":                               "a stream of its own",
		kafkaSource + ", map.type = 'avro'":                              "'json'",
		kafkaSource + ", map.type = 'text', map.regex.A = '.'":           "map.regex.A",
		kafkaSource + ", map.attributes.x = '$.a'":                       "x is not a field",
		kafkaSource + ", map.attributes.v = '$..a'":                      "names and indexes",
		kafkaSource + ", map.attributes.v = 'trp:colour'":                "known are topic",
		kafkaSource + ", map.regex.A = '.', map.attributes.v = 'A[0]'":   "map.type = 'text'",
		kafkaSource + ", map.type = 'text', map.enclosing.element = 'a'": "leave out map.enclosing.element",
		kafkaSource + ", map.attributes = 'v = a, v = b'":                "once",
		kafkaSource + ", partition.no.list = ''":                         "write numbers",
		kafkaSource + ", broker.hosts = 'a:65536'":                       "with their ports",
		"subscription.initial.position = 'Latest', " + kafkaSource:       "type before subscription.initial.position",
		"stream = 'other', " + kafkaSource:                               "type before stream",
		"type = 'query-worker'":                                          "write sink.id",
		"type = 'query-worker', sink.id = 'x'":                           "declare that sink",
		"type = 'http-call-response', http.status.code = '2xx'":          "regular expression",
	} {
		if _, err := readSource(options); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", options, err, want)
		}
	}
}

// A program that reads the replies to its own calls cannot be partitioned by key, because replies have none.
func TestKeyPlacementIsRefusedWithReplySource(t *testing.T) {
	t.Parallel()
	_, err := pipeline.Read(`@App:name('p') @App:placement('key') CREATE STREAM s (n LONG);
CREATE SINK ask WITH (type = 'restql-call', restql.name = 'q', sink.id = 'c') (n LONG);
CREATE SOURCE got WITH (type = 'restql-call-response', sink.id = 'c') (n LONG); INSERT INTO ask SELECT n FROM s; INSERT INTO out SELECT n FROM got;`)
	if err == nil || !strings.Contains(err.Error(), "have no key") {
		t.Errorf("got %v", err)
	}
}

func TestInvalidConnectorProgramsAreRefused(t *testing.T) {
	t.Parallel()
	const source = "CREATE SOURCE k WITH (" + kafkaSource + ") (v LONG);"
	for program, want := range map[string]string{
		"CREATE SINK k WITH (key = 'v', type = 'kafka', bootstrap.servers = 'a:1', topic = 't') (v LONG); CREATE STREAM s (v LONG); INSERT INTO k SELECT v FROM s;": "type before key",

		source + "CREATE STREAM s (v LONG); INSERT INTO k SELECT v FROM s;":            "source",
		"@App:state('local')" + source + "INSERT INTO out SELECT count() AS n FROM k;": "@App:state",
	} {
		if _, err := pipeline.Read("@App:name('p') " + program); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", program, err, want)
		}
	}
}

// A query that aggregates replies, or matches them with other events, makes the program run at a single location.
func TestStatefulQueryOverRepliesForcesSingleLocation(t *testing.T) {
	t.Parallel()
	const calls = `@App:name('p') @App:language('2') CREATE STREAM s (n LONG); CREATE TABLE t (n LONG);
CREATE SINK ask WITH (type = 'restql-call', restql.name = 'q', sink.id = 'c') (n LONG);
CREATE SOURCE got WITH (type = 'restql-call-response', sink.id = 'c') (n LONG);
INSERT INTO ask SELECT count() AS n FROM s WINDOW TUMBLING_TIME(1 sec); INSERT INTO copies SELECT n FROM got;`
	for query, want := range map[string]pipeline.Placement{
		"SELECT n FROM copies[n > 0]":                                                      pipeline.ByOrigin,
		"SELECT a.n FROM got AS a JOIN t AS b ON a.n == b.n":                               pipeline.ByOrigin,
		"SELECT a.n FROM s WINDOW SLIDING_TIME(1 min) AS a JOIN copies AS b ON a.n == b.n": pipeline.SingleLocation,
		"SELECT a.n FROM EVERY a=s -> b=got[n == a.n] WITHIN 1 min":                        pipeline.SingleLocation,
		"SELECT sum(n) AS n FROM copies":                                                   pipeline.SingleLocation,
	} {
		program := calls + "INSERT INTO out " + query + ";"
		if p, err := pipeline.Read(program); err != nil || p.Placement != want {
			t.Errorf("%s: %v, want the placement %s", query, err, want)
		}
		if _, err := pipeline.Read("@App:placement('origin') " + program); (err == nil) != (want == pipeline.ByOrigin) {
			t.Errorf("%s with the placement origin: %v", query, err)
		}
	}
}

func TestPayloadWithoutItsEnclosingElement(t *testing.T) {
	t.Parallel()
	p, err := readSource(kafkaSource + ", map.enclosing.element = '$.a', map.attributes.v = '$.b'")
	if err != nil {
		t.Fatal(err)
	}
	if events, err := p.Streams[0].Events([]byte(`{"error":"busy"}`), value.String); err == nil {
		t.Errorf("it gives the events %s", events)
	}
}

func TestStreamsOfConnectorsNameTheirPipeline(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"p", "a-b-inbox", strings.Repeat("x", 48), ""} {
		p, err := pipeline.Read("@App:name('" + name + "') CREATE SOURCE allTheOrders WITH (" + kafkaSource + ") (v LONG); INSERT INTO out SELECT v FROM allTheOrders;")
		if (err != nil) != (name == "") {
			t.Fatalf("%q: %v", name, err)
		}
		if err != nil {
			continue
		}
		if owner, _ := pipeline.ConnectorOwner(p.Streams[0].Target); owner != name || len(p.Streams[0].Target) > 64 || !p.UsesConnectors() {
			t.Errorf("%s has the stream %s", name, p.Streams[0].Target)
		}
	}
}

var mappedPayloads = []struct{ options, payload, want string }{
	{"", `[{"event":{"v":1}},{"event":{},"v":2}]`, `{"v":1} {"event":{},"v":2}`},
	{", map.enclosing.element = '$.a'", `{"a":[{"v":1},{"v":2}]}`, `{"v":1} {"v":2}`},
	{`, map.attributes = "v = '$[1]', w = '$'"`, `[[1,2],[3]]`, `{"v":2,"w":"[1,2]"} {"v":null,"w":"[3]"}`},
	{`, map.attributes.w = 'trp:key'`, `{"w":"forged"}`, `{"w":"key"}`},
	{`, map.type = 'text', map.regex.A = '(.*);(.*)', map.attributes = "v = 'A[1]', w = 'A[2]'"`, `1;2`, `{"v":1,"w":"2"}`},
}

func TestPayloadsBecomeEvents(t *testing.T) {
	t.Parallel()
	for _, c := range mappedPayloads {
		p, err := readSource(kafkaSource + c.options)
		if err != nil {
			t.Fatal(err)
		}
		if events, err := p.Streams[0].Events([]byte(c.payload), value.String); err != nil || string(bytes.Join(events, []byte(" "))) != c.want {
			t.Errorf("%s: %s gives %s, %v; want %s", c.options, c.payload, events, err, c.want)
		}
	}
}

func FuzzConnectorEvents(f *testing.F) {
	for _, c := range mappedPayloads {
		f.Add(c.options, []byte(c.payload))
	}
	f.Fuzz(func(t *testing.T, options string, payload []byte) {
		p, err := readSource(kafkaSource + options)
		if err != nil {
			return
		}
		events, _ := p.Streams[0].Events(payload, value.String)
		for _, e := range events {
			if !json.Valid(e) || e[0] != '{' {
				t.Errorf("the event %q is not an object", e)
			}
		}
	})
}
