package pipeline

import (
	"net/url"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// A pipeline (a streaming SQL program) declares its inputs (sources), outputs (sinks), streams and tables, with options such as WITH (type
// = 'http', method = 'PUT'). This file documents the options and validates those of sinks, and a few others. The type Stream represents
// sources and sinks too; its field form says which was declared.

// Option is a setting in WITH (...) of a declaration.
type Option struct {
	Name      string
	AppliesTo string // the declarations that can have it
	Form      string // an example
	Doc       string
}

// Options lists the options of declarations.
func Options() []Option { return slices.Concat(options, connectorOptions) }

var options = []Option{
	{"type", "all", "type = 'database'", "The default is `stream`. A source can also be `database`, for the changes of a collection, or `mqtt`. A sink can also be `log`, `http`, `mqtt` or `query-worker`. Both can be [`kafka`](../pipelines/kafka.md) or [`s3`](../pipelines/connectors.md). A source can be [`sse`](../pipelines/connectors.md) or `http`, or have the [replies](../pipelines/calls.md) of a sink."},
	{"map.type", "all", "map.type = 'csv'", "The [format](../pipelines/formats.md) of a source or sink: `json`, which is the default, `csv` or `text`."},
	{"stream", "streams, sources, sinks", "stream = 'readings'", "The name of the stream, if it differs from the name in the program. `stream.list` is the same."},
	{"collection", "tables, sources", "collection = 'machines'", "The name of the collection, likewise."},
	{"collection.type", "tables", "collection.type = 'doc'", "Documents."},
	{"replication.type", "all", "replication.type = 'local'", "`global`, or `local` as with `CREATE TABLE LOCAL`."},
	{"subscription.initial.position", "sources", "subscription.initial.position = 'Earliest'", "`Latest`, or `Earliest` for the messages that the stream has already. The default is the last such option in the program, or else `Latest`."},
	{"event.time", "streams, sources, sinks of the type kafka", "event.time = 'at'", "The field that has the time of the event, in Unix milliseconds or as an ISO 8601 string. The default is the `eventTime` of the message, or its time of publication. On an output it sets the `eventTime` of the messages. A stream that the program both writes and reads cannot change its time. On a [Kafka sink](../pipelines/kafka.md#sinks) it sets the timestamp of the records."},
	{"onerror.action", "all", "OnError.action = 'stream'", "With `stream`, a stream or source has a [fault stream](#fault-streams). `log` and `wait` both select the default: failures go to the pipeline's faults, and sinks retry."},
	{"key", "streams, sinks", "key = 'machine'", "The field whose value is the key of messages."},
	{"prefix", "sinks of the type log", "prefix = 'hot'", "The prefix of each line."},
	{"publisher.url", "sinks of the type http", "publisher.url = 'https://example.org/alarms/{{machine}}'", "Where each row is sent as JSON. The path can contain fields."},
	{"method", "sinks of the type http", "method = 'PUT'", "The default is `POST`."},
	{"headers", "sinks of the type http or kafka", "headers = 'X-Source: selvedge, X-Kind: alarm'", "Headers of the request or the record."},
	{"idempotency.key", "sinks of the type http", "idempotency.key = 'order'", "The field whose value is the header `Idempotency-Key`. By default each row gets a new key."},
	{"sign.secret", "sinks of the type http", "sign.secret = 'shop-key'", "The secret that [signs](outgoing-requests.md#signatures) each request."},
	{"query.worker.name", "sinks of the type query-worker", "query.worker.name = 'raise'", "The [saved query](../queries/query-workers.md) that runs for each row, in one transaction. The fields of the row are its parameters."},
	{"topic", "sinks of the type mqtt", "topic = 'alarms/{{machine}}'", "The MQTT topic of each row, for devices that are connected to a location. Levels after the first can contain fields."},
	{"topic", "sources of the type mqtt", "topic = 'sensors/{{room}}/#'", "The MQTT topics to read; other messages are skipped. A level `{{name}}` matches like `+` and fills that field. The first level names the stream that stores these topics. Create the source before devices publish there."},
	{"topic.field", "sources", "topic.field = 'topic'", "The field that gets the whole MQTT topic of the message."},
}

func optionNames() (out []string) {
	for _, o := range Options() {
		if !slices.Contains(out, o.Name) {
			out = append(out, o.Name)
		}
	}
	return out
}

func knownOptions() string { return "known are " + strings.Join(optionNames(), ", ") }

// applySinkOption applies an option that only some streams have, mostly sinks. known reports whether the option is one of
// those. hint is empty on success, and otherwise says what to write instead.
func (s *Stream) applySinkOption(option, setting string) (hint string, known bool) {
	if hint, known := s.applyConnectorOption(option, setting); known {
		return hint, true
	}
	requireKind := func(kind SinkKind) string {
		if s.Sink.Kind != kind {
			return "write type = '" + string(kind) + "' before it"
		}
		return ""
	}
	switch option {
	case "type":
		if kind := SinkKind(setting); s.form == formSink && (kind == ToLog || kind == ToHTTP || kind == ToMQTT || kind == ToQuery) || s.form == formSource && kind == ToMQTT {
			s.Sink.Kind = kind
			return "", true
		}
		return "", false
	case "key":
		if s.form != formSink && s.form != formStream || s.Sink.Kind != "" {
			return "only streams, stream sinks and Kafka sinks can have a key", true
		}
		s.keyName = setting
	case "event.time":
		if s.form != formSource && s.form != formStream {
			return "only streams, sources and Kafka sinks can have event.time", true
		}
		s.timeName = setting
	case "prefix":
		hint, s.Sink.Target = requireKind(ToLog), setting
	case "topic":
		if hint, s.Sink.Target = requireKind(ToMQTT), setting; hint == "" && (setting == "" || strings.ContainsAny(setting, "+#\x00")) {
			hint = "write a topic without + and #"
		} else if first, _, _ := strings.Cut(setting, "/"); hint == "" && strings.Contains(first, "{{") {
			hint = "write out the first level of the topic, which can be the name of a stream"
		}
		if s.form == formSource {
			hint = s.setTopicFilter(setting)
		}
	case "query.worker.name":
		hint, s.Sink.Target = requireKind(ToQuery), setting
	case "publisher.url":
		if hint, s.Sink.Target = requireKind(ToHTTP), setting; hint == "" {
			hint = checkAddress(setting)
		}
	case "method":
		if hint, s.Sink.Method = requireKind(ToHTTP), strings.ToUpper(setting); hint == "" && !slices.Contains([]string{"POST", "PUT", "PATCH", "DELETE"}, s.Sink.Method) {
			hint = "it is POST, PUT, PATCH or DELETE"
		}
	case "idempotency.key":
		if hint, s.Sink.KeyField = requireKind(ToHTTP), setting; hint == "" && setting == "" {
			hint = "write the name of a field"
		}
	case "sign.secret":
		if hint, s.Sink.Secret = requireKind(ToHTTP), setting; hint == "" && setting == "" {
			hint = "write the name of a secret"
		}
	case "headers":
		hint = requireKind(ToHTTP)
		for part := range strings.SplitSeq(setting, ",") {
			name, text, ok := strings.Cut(strings.Trim(part, "' "), ":")
			if !ok {
				hint = "write headers as 'Name: value, Other: value'"
			}
			s.Sink.Headers = append(s.Sink.Headers, value.Member{Name: strings.TrimSpace(name), Value: value.String(strings.TrimSpace(text))})
		}
	default:
		return "", false
	}
	return hint, true
}

// checkAddress requires a literal host, so that the program determines where its rows are sent.
func checkAddress(text string) string {
	const hint = "write an address such as 'https://example.org/alarms/{{machine}}', with fields only after the host"
	u, err := url.Parse(strings.NewReplacer("{{", "", "}}", "").Replace(text))
	if err != nil || u.Host == "" || u.User != nil || u.Scheme != "https" && u.Scheme != "http" {
		return hint
	}
	if i := strings.Index(text, "{{"); i >= 0 && i < len(u.Scheme)+len("://")+len(u.Host)+len("/") {
		return hint
	}
	return ""
}

// completeOptions validates a declaration's options once its fields are known, and sets Key and Time. It returns a hint for a
// missing or invalid option, or "".
func (s *Stream) completeOptions() string {
	if hint := s.completeConnector(); hint != "" {
		return hint
	}
	switch {
	case s.Sink.Kind == ToHTTP && s.Sink.Target == "":
		return "write publisher.url = 'https://example.org/alarms'"
	case s.Sink.KeyField != "" && s.fieldIndex(s.Sink.KeyField) < 0:
		return "the idempotency key must be one of the fields: " + formatFieldNames(s.Fields)
	case s.Sink.Kind == ToQuery && s.Sink.Target == "":
		return "write query.worker.name = 'name'"
	case s.Sink.Kind == ToMQTT && s.Sink.Target == "":
		return "write topic = 'alarms/{{machine}}'"
	}
	if s.form == formSource {
		s.Sink = Sink{} // an MQTT source is an ordinary stream
	}
	if s.Key = -1; s.keyName != "" {
		if s.Key = s.fieldIndex(s.keyName); s.Key < 0 {
			return "the key must be one of the fields: " + formatFieldNames(s.Fields)
		}
	}
	if s.Time = -1; s.timeName != "" {
		if s.Time = s.fieldIndex(s.timeName); s.Time < 0 {
			return "event.time must be one of the fields: " + formatFieldNames(s.Fields)
		}
	}
	for rest := s.Sink.Target; s.Sink.Kind != ToLog; {
		_, after, found := strings.Cut(rest, "{{")
		if !found {
			break
		}
		field, after, closed := strings.Cut(after, "}}")
		if !closed || s.fieldIndex(field) < 0 {
			return "{{" + abbreviate(field) + "}} is not a field: it has " + formatFieldNames(s.Fields)
		}
		rest = after
	}
	return ""
}
