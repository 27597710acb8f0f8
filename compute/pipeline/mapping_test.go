package pipeline_test

import (
	"bytes"
	"cmp"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/value"
)

const (
	httpCSV  = "type = 'http', map.type = 'csv'"
	httpText = "type = 'http', map.type = 'text'"
	broker   = "type = 'mqtt', url = 'tcp://a'"
	bucket   = "type = 's3', aws.region = 'eu-west-1', bucket.name = 'abc'"
)

func readSink(options string) (*pipeline.Program, error) {
	return pipeline.Read("@App:name('p') CREATE SINK o WITH (" + options + ") (v DOUBLE, w STRING); CREATE STREAM s (v DOUBLE, w STRING); INSERT INTO o SELECT * FROM s;")
}

func firstStream(t testing.TB, read func(string) (*pipeline.Program, error), options string) *pipeline.Stream {
	t.Helper()
	p, err := read(options)
	if err != nil {
		t.Fatalf("%s: %v", options, err)
	}
	return p.Streams[0]
}

// textPayloads has the events of each payload, or a part of its error.
var textPayloads = []struct{ options, payload, want string }{
	{httpCSV, "1,a\r\n\r\n , \n 002 , \"b,\"\"c\"\"\nd\" \r+3,\n,\"\"", `{"v":1,"w":"a"} {"v":2,"w":"b,\"c\"\nd"} {"v":3,"w":null} {"v":null,"w":""}`},
	{httpCSV, "\uFEFFW;other;V\n007;x;1;;\n", `{"v":1,"w":"007"}`},
	{httpCSV, "\xff\xfev\x00\t\x00w\x00\n\x001\x00\t\x00\xe4\x00", `{"v":1,"w":"ä"}`},
	{httpCSV, "sep=|\n1|5\" nail", `{"v":1,"w":"5\" nail"}`},
	{httpCSV, "x,a\n-,a", `{"v":"x","w":"a"} {"v":"-","w":"a"}`},
	{httpCSV, "1;a", "row 1 of the CSV: it has no cell for w"},
	{httpCSV, "1,a\n1,a,b", "row 2 of the CSV: it has 3 cells"},
	{httpCSV, `1,"a`, "never closed"},
	{httpCSV, `1,"a"b`, "follows a closing quote"},
	{httpCSV, "1,\xe4", "not in UTF-8"},
	{httpCSV, strings.Repeat("1,a\n", pipeline.MaxMappedEvents+1), "more than 10000 events"},
	{httpCSV + ", map.header.present = 'false'", "v,w", `{"v":"v","w":"w"}`},
	{httpCSV + ", map.header.present = 'true'", "Count,Name\n1,a", `{"v":1,"w":"a"}`},
	{httpCSV + ", map.header.present = 'true'", "w,Count\na,1", "the header lacks the column v"},
	{httpCSV + ", map.header.present = 'true', map.attributes.v = 'No. of parts'", "w;No. of parts\na;1", `{"v":1,"w":"a"}`},
	{httpCSV + `, map.attributes = "v = '2', w = '0'"`, "a,x,1,y", `{"v":1,"w":"a"}`},
	{httpCSV + ", map.delimiter = ';', map.decimal = ','", "1,5;1,5\n1.500;a", `{"v":1.5,"w":"1,5"} {"v":"1.500","w":"a"}`},
	{httpCSV + `, map.delimiter = '\t', map.fail.on.unknown.attribute = 'false'`, "1\n\tb", `{"v":1,"w":null} {"v":null,"w":"b"}`},
	{httpCSV + ", map.event.grouping.enabled = 'false'", "1,a\n2,b", "several events"},
	{httpText, "w:\"a\\n:,\",\r\nother:1,\nv: 1", `{"v":1,"w":"a\n:,"}`},
	{httpText, "v:1", "no line for w"},
	{httpText, "v:1\nw:a\nv:2", "two lines for v"},
	{httpText + ", map.event.grouping.enabled = 'true'", "v:1,\nw:'a'\n~~~~~~~~~~\nv:null,\nw:b\n", `{"v":1,"w":"a"} {"v":null,"w":"b"}`},
	{httpText + `, map.event.grouping.enabled = 'true', map.delimiter = '\n', map.regex.A = 'n=(\d+)', map.attributes.v = 'A[1]', map.fail.on.missing.attribute = 'false'`,
		"n=1\r\n\nnone", `{"v":1} {"v":null}`},
	{"map.type = 'text', map.regex.A = '.', map.attributes.v = 'A', " + kafkaSource, "1", `{"v":1}`},
	{broker + ", topic = 'a/{{w}}'", "21.5", "want an object"},
	{"type = 'http', fail.on.missing.attribute = 'true'", `{"v":1}`, "no value for w"},
}

func TestTextsBecomeEvents(t *testing.T) {
	t.Parallel()
	for _, c := range textPayloads {
		events, err := firstStream(t, readSource, c.options).Events([]byte(c.payload), nil)
		if got := string(bytes.Join(events, []byte(" "))); err == nil && got != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %.80q gives %.200s, %v; want %s", c.options, c.payload, got, err, c.want)
		}
	}
}

func TestCSVFileIsReadInParts(t *testing.T) {
	t.Parallel()
	const rows = 3000 // more than one part
	cell := strings.Repeat("x", 1000) + "\n"
	file := "w;v\n" + strings.Repeat(`"`+cell+"\";1\n", rows) + "\"a\"b;2\n\nlast;3"
	counts := map[string]int{}
	err := firstStream(t, readSource, bucket+", map.type = 'csv'").ReadCSV(iotest.HalfReader(strings.NewReader(file)), func(row []byte, err error) error {
		if err != nil {
			row = []byte("error")
		}
		counts[strings.Replace(string(row), cell[:1000], "", 1)]++
		return nil
	})
	if err != nil || len(counts) != 3 || counts[`{"v":1,"w":"\n"}`] != rows || counts["error"] != 1 || counts[`{"v":3,"w":"last"}`] != 1 {
		t.Errorf("got %.300v, %v", counts, err)
	}
}

func TestRowsBecomePayloads(t *testing.T) {
	t.Parallel()
	const hostile = `{"v":1.5,"w":"a\",\"admin\":{{v}}\n\\"}`
	for _, c := range []struct{ options, row, want string }{
		{`map.payload = '{"a":{"text":"is \"{{w}}\" {{v}}","w":{{w}},"v":{{ v }}}}'`, hostile,
			`{"a":{"text":"is \"a\",\"admin\":{{v}}\n\\\" 1.5","v":1.5,"w":"a\",\"admin\":{{v}}\n\\"}}`},
		{`map.payload = '["{{w}}", {{w}}]', map.enclosing.element = '$.a.b'`, `{"w":null}`, `{"a":{"b":["",null]}}`},
		{`map.type = 'text', map.payload = '{{w}} <{{v}}>'`, `{"v":1,"w":"{{v}}&"}`, "{{v}}& <1>"},
		{`map.type = 'text'`, `{"v":1,"w":"a\nv:2"}`, "v:1,\nw:\"a\\nv:2\""},
		{`map.type = 'csv'`, hostile, "1.5,\"a\"\",\"\"admin\"\":{{v}}\n\\\"\n"},
		{`map.type = 'csv', map.header = 'true', map.delimiter = ';', map.decimal = ',', map.new.line.character = '\r\n', map.payload = "v = '1', w = '0'"`,
			`{"v":1.5,"w":"1.5"}`, "w;v\r\n1.5;1,5\r\n"},
	} {
		if got, err := firstStream(t, readSink, c.options).Payload([]byte(c.row)); err != nil || string(got) != c.want {
			t.Errorf("%s: got %q, %v; want %q", c.options, got, err, c.want)
		}
	}
}

func TestClassicAnnotationsHaveMappings(t *testing.T) {
	t.Parallel()
	for annotation, want := range map[string]string{
		`@map(type = 'json', @payload("""{"n": {{v}}}"""))`: `{"n":1}`,
		`@map(type = 'CSV', @payload(w = '0', v = '1'))`:    "a,1\n",
	} {
		s := firstStream(t, pipeline.Read, "@App:name('p') @sink(topic = '{{w}}', url = 'ssl://a', type = 'mqtt', "+annotation+
			") define stream o (v int, w string); define stream s (v int, w string); from s select * insert into o;")
		if got, err := s.Payload([]byte(`{"v":1,"w":"a"}`)); err != nil || string(got) != want || s.Remote().URL.Host != "a:8883" {
			t.Errorf("%s: got %q, %v, for %s", annotation, got, err, s.Remote().URL)
		}
	}
}

func TestOptionsThatCannotActAreRefused(t *testing.T) {
	t.Parallel()
	check := func(read func(string) (*pipeline.Program, error), cases map[string]string) {
		for options, want := range cases {
			if _, err := read(options); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %s", options, err, want)
			}
		}
	}
	check(readSource, map[string]string{
		"map.type = 'parquet'":   "only the type 's3'",
		"map.payload = '{}'":     "begins with map.payload",
		"map.delimiter = ';'":    "begins with map.delimiter",
		"map.colour = 'red'":     "lists the options",
		"attributes.w = 'trp:a'": "no transport properties",
		"map.type = 'csv', map.event.grouping.enabled = 'true'":                "one event",
		"type = 'database', map.type = 'csv'":                                  "changes of a collection",
		httpCSV + ", map.delimiter = '::'":                                     "one sign",
		httpCSV + ", map.decimal = ','":                                        "other than the decimal comma",
		httpCSV + ", map.attributes.v = '1'":                                   "each field a position",
		httpText + ", map.delimiter = '--'":                                    "grouping",
		broker:                                                                 "write a topic",
		broker + ", topic = 'a/#/b'":                                           "whole levels",
		broker + ", topic = 'a/{{v}}'":                                         "declare it as STRING",
		broker + ", topic = 'a', password = 'hunter2'":                         "password.secret",
		broker + ", topic = 'a', quality.of.service = '2'":                     "2 would not hold",
		broker + ", topic = 'a', ssl.ca.secret = 'ca'":                         "address with TLS",
		broker + ", topic = 'a', batch.size = '1'":                             "lists the options",
		broker + ", topic = 'a', map.attributes.w = 'trp:level.0'":             "known are topic",
		"type = 'mqtt', url = 'ws://a', topic = 'a'":                           "write an address",
		broker + ", topic = 'a', durability = 'local', clean.session = 'true'": "leave out durability",
		"type = 'sse', receiver.url = 'https://a', idle.timeout = '0 sec'":     "from '1 sec'",
		"type = 'sse'": "receiver.url",
		"type = 'sse', receiver.url = 'https://a', worker.count = '1'":           "lists the options",
		"type = 'sse', receiver.url = 'https://a', headers = 'Authorization: x'": "authorization.secret",
		"type = 's3', bucket.name = 'abc'":                                       "aws.region",
		bucket + ", flush.size = '1'":                                            "lists the options",
		bucket + ", object.path = '{{w}}'":                                       "without fields",
	})
	check(readSink, map[string]string{
		`map.payload = '{"a": 1{{v}}}'`:                              "write JSON",
		`map.payload = '"\u00{{w}}"'`:                                "write JSON",
		`map.payload = '{{x}}'`:                                      "is not a field",
		`map.type = 'text', map.payload = '{{w}'`:                    "{{name}}",
		`map.type = 'text', map.mustache.enabled = 'true'`:           "escapes no HTML",
		`map.type = 'csv', map.event.grouping.enabled = 'true'`:      "message of its own",
		`map.type = 'csv', map.payload = "v = '1'"`:                  "without gaps",
		`map.attributes.v = 'a'`:                                     "begins with map.attributes",
		"type = 'query-worker', restql.name = 'q', map.type = 'csv'": "are JSON",
		broker + ", topic = 'a/+'":                                   "without + and #",
		bucket + ", aws.secret.key = 'x'":                            "aws.secret.key.secret",
		bucket + ", credential.provider.class = 'x'":                 "credentials of its machine",
		bucket + ", aws.access.key = 'x'":                            "write both",
		bucket + ", object.path = 'a/../b'":                          "write an object.path",
		bucket + ", map.type = 'text'":                               "'parquet'",
	})
}

func FuzzTextEvents(f *testing.F) {
	for _, c := range textPayloads {
		f.Add(c.options, []byte(c.payload[:min(len(c.payload), 100)]))
	}
	f.Fuzz(func(t *testing.T, options string, payload []byte) {
		p, err := readSource(options)
		if err != nil {
			return
		}
		events, _ := p.Streams[0].Events(payload, value.String)
		if p.Streams[0].Format() == pipeline.CSV {
			_ = p.Streams[0].ReadCSV(bytes.NewReader(payload), func([]byte, error) error { return nil }) // it must only end
		}
		for _, e := range events {
			if v, err := value.Parse(e, value.DefaultLimits); err != nil || v.Kind() != value.KindObject {
				t.Errorf("the event %q is not an object", e)
			}
		}
	})
}

// FuzzTextsSurviveMappings writes a text in each format, and reads it back.
func FuzzTextsSurviveMappings(f *testing.F) {
	for _, text := range []string{"", " a\t", "\",\"v\":2", "a;b\r\n", "\uFEFF", "sep=;\n", "null", "'a',", `\`} {
		f.Add(text)
	}
	var sinks, sources []*pipeline.Stream
	for sink, source := range map[string]string{`map.payload = '{"w":"{{w}}","v":{{v}}}'`: "map.attributes.v = 'v'", "map.type = 'text'": "", "map.type = 'csv'": "",
		`map.type = 'csv', map.delimiter = '\t', map.header = 'true'`: ""} {
		sinks, sources = append(sinks, firstStream(f, readSink, sink)), append(sources, firstStream(f, readSource, cmp.Or(source, sink)))
	}
	f.Fuzz(func(t *testing.T, text string) {
		if !utf8.ValidString(text) {
			return
		}
		row := value.AppendJSON(nil, value.Object(value.Member{Name: "v", Value: value.Int(1)}, value.Member{Name: "w", Value: value.String(text)}))
		for i, sink := range sinks {
			payload, err := sink.Payload(row)
			if event, readErr := sources[i].Event(payload); err != nil || readErr != nil || !bytes.Equal(event, row) {
				t.Errorf("%s is written as %q, %v, and read as %s, %v", row, payload, err, event, readErr)
			}
		}
	})
}
