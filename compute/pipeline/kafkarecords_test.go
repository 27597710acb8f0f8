package pipeline_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/value"
)

func TestKafkaEnvelopes(t *testing.T) {
	t.Parallel()
	const envelope, header = `{"payload":{"v":1},"schema":{"type":"struct"}}`, "\x00\x00\x00\x00\x07"
	for _, c := range []struct{ options, field, payload, want string }{
		{"", "v", envelope, `{"v":1}`},
		{"", "v", header + `{"v":1}`, `{"v":1}`},
		{"", "v", `{"schema":null,"payload":null}`, ""},
		{"", "v", `{"payload":{},"schema":{},"v":2}`, `{"payload":{},"schema":{},"v":2}`},
		{"", "payload", envelope, envelope},
		{"", "schema", envelope, envelope},
		{"", "v LONG, payload", envelope, envelope},
		{", map.attributes.payload = '$.v'", "payload", envelope, `{"payload":1,"v":1}`},
		{", map.attributes.schema = 'trp:offset'", "v LONG, schema", envelope, `{"schema":9,"v":1}`},
		{", map.enclosing.element = '$.payload'", "v", envelope, `{"v":1}`},
		{", map.enclosing.element = '$.after'", "v", `{"schema":{},"payload":{"after":{"v":1}}}`, `{"v":1}`},
		{", map.attributes.v = '$.payload.v'", "v", envelope, envelope[:len(envelope)-1] + `,"v":1}`},
		{", map.attributes.v = '$'", "v", envelope, envelope[:len(envelope)-1] + `,"v":` + envelope + "}"},
		{", map.attributes.v = 'trp:offset'", "v", `{"payload":null,"schema":null}`, `{"payload":null,"schema":null,"v":9}`},
		{", map.attributes.v = '$.a'", "v", header + "2", "error"},
	} {
		p, err := pipeline.Read("@App:name('p') CREATE SOURCE s WITH (" + kafkaSource + c.options + ") (" + c.field + " OBJECT); INSERT INTO out SELECT * FROM s;")
		if err != nil {
			t.Fatal(err)
		}
		if warns := strings.Contains(strings.Join(p.Warnings(nil), " "), "envelope"); warns != (c.field == "v LONG, payload") {
			t.Errorf("%q warns: %v", c, warns)
		}
		events, err := p.Streams[0].Events([]byte(c.payload), func(string) value.Value { return value.Int(9) })
		got := string(bytes.Join(events, nil))
		if err != nil {
			got = "error"
		}
		if got != c.want {
			t.Errorf("%q gives %s (%v)", c, got, err)
		}
	}
}

func TestConnectDecimals(t *testing.T) {
	t.Parallel()
	decimal := func(scale string) string {
		return `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"` + scale + `"}`
	}
	cents := decimal("2")
	for _, c := range []struct{ options, kind, schema, v, want string }{
		{"", "DOUBLE", cents, `"B88="`, `19.99`},
		{"", "DOUBLE", cents, `"/w=="`, `-0.01`},
		{"", "LONG", decimal("-2"), `"BQ=="`, `500`},
		{"", "LONG", decimal("0"), `"IAAAAAAAAQ=="`, `9007199254740993`},
		{"", "DOUBLE", cents, `19.99`, `19.99`},
		{"", "DOUBLE", cents, `null`, `null`},
		{"", "DOUBLE", `"type":"struct","name":"io.debezium.data.VariableScaleDecimal"`, `{"scale":1,"value":"B88="}`, `199.9`},
		{", map.enclosing.element = '$.payload'", "DOUBLE", cents, `"B88="`, `19.99`},
		{"", "OBJECT", `"type":"struct","fields":[{"field":"a","type":"array","items":{` + cents + `}}]`, `{"a":["B88="],"b":"B88="}`, `{"a":[19.99],"b":"B88="}`},
		{"", "OBJECT", `"type":"map","values":{` + cents + `}`, `{"a":"B88="}`, `{"a":19.99}`},
		{"", "OBJECT", `"type":"map","values":{` + cents + `}`, `[[1,"B88="]]`, `[[1,19.99]]`},
		{"", "STRING", cents, `"B88="`, `"B88="`},
		{"", "DOUBLE", cents, `"19.99"`, ""},
		{"", "DOUBLE", decimal("2000000000"), `"B88="`, ""},
	} {
		p, err := pipeline.Read("@App:name('p') CREATE SOURCE s WITH (" + kafkaSource + c.options + ") (v " + c.kind + "); INSERT INTO out SELECT * FROM s;")
		if err != nil {
			t.Fatal(err)
		}
		events, err := p.Streams[0].Events([]byte(`{"schema":{"type":"struct","fields":[{"field":"v",`+c.schema+`}]},"payload":{"v":`+c.v+`}}`), nil)
		if got := string(bytes.Join(events, nil)); (err != nil) != (c.want == "") || err == nil && got != `{"v":`+c.want+`}` {
			t.Errorf("%q gives %s, %v", c, got, err)
		}
	}
}

func TestKafkaRecordOptions(t *testing.T) {
	t.Parallel()
	source := func(options string) string {
		return "CREATE SOURCE k WITH (" + kafkaSource + ", " + options + ") (v LONG); INSERT INTO out SELECT v FROM k;"
	}
	sink := func(options string) string {
		return "CREATE STREAM s (v LONG); CREATE SINK k WITH (type = 'kafka', bootstrap.servers = 'a:1', topic = 't', " + options + ") (v LONG); INSERT INTO k SELECT v FROM s;"
	}
	const registry = "schema.registry.url = 'http://r'"
	for _, c := range [][2]string{
		{source(registry), ""},
		{source("map.attributes.v = 'trp:header.n'"), ""},
		{sink("headers = 'a: {{v}}'"), ""},
		{sink("event.time = 'v'"), ""},
		{source("schema.registry.url = 'https://ann:word@r'"), "password.secret"},
		{source("basic.auth.user.info = 'ann:word'"), "password.secret"},
		{source("unknown.schemas = 'wait'"), "write schema.registry.url"},
		{source(registry + ", schema.registry.username = 'ann'"), "write both"},
		{source(registry + ", schema.registry.ca.secret = 'ca'"), "write https"},
		{source(registry + ", map.type = 'text'"), "no schema"},
		{sink(registry), "schema.registry.url"},
		{sink("headers = 'a'"), "write headers as"},
		{sink("headers = 'a: {{x}}'"), "not a field"},
		{sink("headers = 'selvedge-id: 1'"), "another name"},
		{sink("event.time = 'x'"), "LONG or STRING"},
	} {
		_, err := pipeline.Read("@App:name('p') " + c[0])
		if (err == nil) != (c[1] == "") || err != nil && !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%q: %v", c, err)
		}
	}
	if p, err := pipeline.Read("@App:name('p') " + sink("compression.type = 'zip'")); err != nil || p.CheckDeploy() == nil {
		t.Errorf("a program with an unknown compression must keep running, and be refused as a new one: %v", err)
	}
}
