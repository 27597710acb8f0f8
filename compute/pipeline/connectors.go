package pipeline

import (
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A pipeline's program, written in streaming SQL, can declare sources and sinks that talk to other systems. For example, a sink sends each
// row as an HTTP request, and a source with the same sink.id receives the replies. This file parses and checks such connectors.
//
// A Stream value is a declaration in the program. Kafka records and replies wait in a stored stream of the fabric, named by Stream.Target:
// an inbox for a source, or an outbox for a Kafka sink.

// ToKafka is the kind of a Kafka sink. Its rows are queued in the stream named by Stream.Target until they are sent.
const ToKafka SinkKind = "kafka"

// These suffixes end the names of the streams that hold the messages of connectors.
const (
	InboxSuffix  = "-inbox"
	OutboxSuffix = "-outbox"
)

// maxStreamName is the longest name of a stream in the fabric, in bytes.
const maxStreamName = 64

// maxLinks limits the sources and sinks of a program that have a link, since each has its own connections and buffers.
const maxLinks = 10

// Connector holds the options of a source or sink in another system, of a sink that makes calls (HTTP requests or saved queries), or of a
// source that receives the replies to those calls.
type Connector struct {
	Kafka        *Kafka   // nil for the others
	Remote       *Remote  // likewise
	SinkID       string   // pairs a sink with the sources of its replies
	IgnoreParams bool     // a saved query does not get the row as its parameters
	Ignored      []string // options that have no effect

	repliesOf SinkKind       // in a source of replies, the kind of the sink that makes the calls
	status    *regexp.Regexp // the HTTP statuses that such a source takes; nil for 200
}

// connectorOptions are the options that pair sinks with replies, and those that fill fields from replies and Kafka records.
var connectorOptions = []Option{
	{"sink.id", "sinks of the types http and query-worker, sources of replies", "sink.id = 'prices'", "Pairs a sink with the sources of its [replies](../pipelines/calls.md)."},
	{"ignore.params", "sinks of the type query-worker", "ignore.params = 'true'", "The query runs without the row as its parameters."},
	{"http.status.code", "sources of the type http-call-response", "http.status.code = '4..'", "A regular expression for the statuses that the source takes. The default is `200`."},
	{"map.attributes", "sources", `map.attributes = "town = '$.address.town'"`, "[Where fields come from](../pipelines/formats.md#sources)."},
	{"map.payload", "sinks", `map.payload = '{"text": "{{machine}} is hot"}'`, "A [template](../pipelines/formats.md#sinks) for each payload."},
	{"url", "sources and sinks of the type mqtt", "url = 'tcp://broker.example.org:1883'", "The address of [another broker](../pipelines/connectors.md#another-mqtt-broker)."},
}

// UsesConnectors reports whether a program has a source or sink with a Connector.
func (p *Program) UsesConnectors() bool {
	return slices.ContainsFunc(p.Streams, func(s *Stream) bool { return s.Connector != nil })
}

// Kafka returns the options of a source or sink of Kafka that a query uses, and nil for any other stream.
func (s *Stream) Kafka() *Kafka {
	if s.Connector == nil || !s.Input && !s.Output {
		return nil
	}
	return s.Connector.Kafka
}

// Remote returns the options of a source or sink of MQTT, server-sent events or S3 that a query uses, and nil for any other stream.
func (s *Stream) Remote() *Remote {
	if !s.HasLink() {
		return nil
	}
	return s.Connector.Remote
}

// HasLink reports whether a query uses the stream, and a link copies its messages from or to another system.
func (s *Stream) HasLink() bool { return s.hasLinkType() && (s.Input || s.Output) }

func (s *Stream) hasLinkType() bool {
	return s.isKafka() || s.Connector != nil && s.Connector.Remote != nil
}

func (s *Stream) isKafka() bool { return s.Connector != nil && s.Connector.Kafka != nil }

// Secrets lists the secrets that the stream's link needs.
func (s *Stream) Secrets() (names []string) {
	if k := s.Kafka(); k != nil {
		names = []string{k.PasswordSecret, k.CASecret, k.CertificateSecret, k.KeySecret, k.Registry.PasswordSecret, k.Registry.CASecret}
	} else if r := s.Remote(); r != nil {
		names = []string{r.Secret, r.CASecret, r.CertificateSecret, r.KeySecret}
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// ReplySinkKind returns the kind of sink whose replies this source receives. It is empty for other streams.
func (s *Stream) ReplySinkKind() SinkKind {
	if s.Connector == nil {
		return ""
	}
	return s.Connector.repliesOf
}

// TakesReply reports whether this input receives a sink's reply with the given HTTP status. The status is 0 for the result of a saved query.
func (s *Stream) TakesReply(sinkID string, status int) bool {
	switch k := s.Connector; {
	case !s.Input || s.ReplySinkKind() == "" || k.SinkID != sinkID:
		return false
	case k.repliesOf == ToQuery || status == 0:
		return k.repliesOf == ToQuery && status == 0
	case k.status == nil:
		return status == 200
	default:
		return k.status.MatchString(strconv.Itoa(status))
	}
}

// ensureConnector returns the Connector, which it creates if necessary.
func (s *Stream) ensureConnector() *Connector {
	if s.Connector == nil {
		s.Connector = &Connector{}
	}
	return s.Connector
}

// setConnectorType applies the option "type" if it names a connector, and reports whether it did.
func (s *Stream) setConnectorType(setting string) (known bool) {
	switch source, sink := s.form == formSource, s.form == formSink; {
	case s.Connector != nil || s.Sink.Kind != "" || s.ChangesOf != "":
		return false
	case setting == "kafka" && (source || sink):
		s.ensureConnector().Kafka, s.Sink.Kind = &Kafka{}, ToKafka
	case setting == "s3" && (source || sink):
		s.setRemote(S3, ToS3)
	case source && (setting == "sse" || setting == "sse-server"):
		s.setRemote(SSE, "")
	case sink && setting == "http-call":
		s.Connector, s.Sink.Kind = &Connector{}, ToHTTP
	case sink && setting == "restql-call":
		s.Connector, s.Sink.Kind = &Connector{}, ToQuery
	case source && setting == "http-call-response":
		s.ensureConnector().repliesOf = ToHTTP
	case source && (setting == "query-worker" || setting == "restql-call-response"):
		s.ensureConnector().repliesOf = ToQuery
	default:
		return false
	}
	return true
}

// applyConnectorOption applies an option if it belongs to connectors, which known reports. hint is empty on success, and
// otherwise says what to write instead.
func (s *Stream) applyConnectorOption(option, setting string) (hint string, known bool) {
	k := s.Connector
	switch {
	case option == "type" && k != nil:
		return "write one type", true
	case option == "type":
		if known = s.setConnectorType(setting); known && s.streamOption != "" {
			hint = "write the type before " + s.streamOption
		}
		return hint, known
	case option == "url" && k == nil && s.Sink.Kind == ToMQTT:
		s.setRemote(MQTT, ToBroker)
		fallthrough
	case k != nil && k.Remote != nil:
		return s.applyRemoteOption(option, setting)
	case k == nil && slices.Contains([]string{"key", "stream", "stream.list", "topic.field", "subscription.initial.position"}, option):
		s.streamOption = option
		return "", false
	case option == "sink.id":
		if s.Sink.Kind != ToHTTP && s.Sink.Kind != ToQuery && s.ReplySinkKind() == "" {
			return "write type = 'http-call', 'http-call-response' or 'query-worker' before it", true
		}
		s.ensureConnector().SinkID = setting
	case option == "ignore.params" && s.Sink.Kind == ToQuery:
		s.ensureConnector().IgnoreParams, hint = parseChoice(setting, "true", "false")
	case option == "restql.name" && s.Sink.Kind == ToQuery:
		s.Connector, s.Sink.Target = s.ensureConnector(), setting
	case option == "method" && s.Sink.Kind == ToHTTP && k != nil && strings.EqualFold(setting, "GET"):
		s.Sink.Method = "GET"
	case k == nil || k.Kafka == nil && k.repliesOf == "":
		return "", false
	case slices.Contains([]string{"stream", "stream.list", "collection", "topic.field"}, option):
		hint = "leave it out: the pipeline has a stream of its own for these messages"
	case option == "http.status.code" && k.repliesOf == ToHTTP:
		hint = k.setStatus(setting)
	case k.Kafka != nil:
		return k.applyKafkaOption(s.form == formSource, option, setting)
	case option == "topic":
		hint = "replies have no topic"
	default:
		return "", false
	}
	return hint, true
}

// parseChoice reads a setting with two values, and reports whether it is the first.
func parseChoice(setting, first, second string) (isFirst bool, hint string) {
	if isFirst = strings.EqualFold(setting, first); !isFirst && !strings.EqualFold(setting, second) {
		hint = "it is '" + first + "' or '" + second + "'"
	}
	return isFirst, hint
}

func (k *Connector) setStatus(pattern string) (hint string) {
	var err error
	// Programs ported from other systems may double the backslash.
	k.status, err = regexp.Compile("^(?:" + strings.ReplaceAll(pattern, `\\`, `\`) + ")$")
	for status := 200; err == nil && status < 600; status++ {
		if k.status.MatchString(strconv.Itoa(status)) {
			return ""
		}
	}
	return "write a status code or a regular expression for status codes, as in '200' or '4..'"
}

// completeConnector validates a connector once the stream's fields are known. It returns a hint for a missing or invalid option, or "".
func (s *Stream) completeConnector() (hint string) {
	switch k := s.Connector; {
	case k == nil:
		return ""
	case k.repliesOf != "" && k.SinkID == "":
		return "write sink.id = 'name' here and in the sink"
	case k.Kafka != nil:
		return k.Kafka.complete(s)
	case k.Remote != nil:
		return k.Remote.complete(s)
	}
	return ""
}

// linkConnector names the stream that queues a connector's messages, and finds the sink that belongs to a source of replies. It
// also checks the connector against the program's placement, the rule for which location processes an event.
func (c *checker) linkConnector(s *Stream) {
	k := s.Connector
	if !s.hasLinkType() && s.ReplySinkKind() == "" {
		return
	}
	if !c.explicitPlacement && slices.ContainsFunc(c.Streams, func(s *Stream) bool { return s.Input && s.HasLink() }) {
		// The default, ByOrigin, processes an event at the location that published it. That does not suit a link: the location that publishes
		// its messages changes when another takes over the source.
		c.Placement = SingleLocation
	}
	switch {
	case c.Name == "":
		c.fail(s.at, s.Name+" needs a stream that is named after the pipeline", "write @App:name('...') above the program")
	case c.Placement == Everywhere || s.Local:
		c.fail(s.at, "one location handles each message of "+s.Name, "choose a placement other than 'everywhere', and leave out replication.type")
	case c.Placement == ByKey && k.repliesOf != "":
		c.fail(s.at, "the replies of "+s.Name+" have no key, so they would not reach the partition of the events that caused them", "write @App:placement('one') above the program")
	case c.Placement == ByOrigin && k.repliesOf != "" && c.combinesRowsOf(s, c.statements):
		c.fail(s.at, "any location may make a call, so the replies of "+s.Name+" could miss their join, pattern or window", "write @App:placement('one') above the program")
	case len(slices.DeleteFunc(slices.Clone(c.Streams), func(s *Stream) bool { return !s.HasLink() })) > maxLinks:
		c.fail(s.at, fmt.Sprintf("the program has more than %d sources and sinks of Kafka and other systems", maxLinks), "list several topics in a source, or write topic = '{{field}}' in a sink")
	case s.form == formSink && s.Input:
		c.fail(s.at, s.Name+" is a sink that no query writes", "read a topic with CREATE SOURCE")
	case s.form == formSource && s.written && k.Remote != nil:
		c.fail(s.at, s.Name+" is a source that a query writes", "write to a sink")
	}
	c.checkClientIDs(s)
	if s.form == formSink {
		s.Target = connectorStream(c.Name, s.Name, OutboxSuffix)
		return
	}
	s.Target = connectorStream(c.Name, s.Name, InboxSuffix)
	properties := kafkaProperties
	if k.Remote != nil {
		properties = remoteProperties[k.Remote.Protocol]
	} else if k.Kafka == nil {
		properties = c.replyProperties(s)
	}
	for _, a := range s.mapping.attributes {
		if a.property != "" && !a.implied && !s.isHeader(a.property) && !slices.Contains(properties, a.property) {
			c.fail(s.at, s.Name+" has no property trp:"+abbreviate(a.property), "known are "+shortenedList(properties))
		}
	}
}

// combinesRowsOf reports whether the rows of a source, or rows derived from them, reach a join of streams, a pattern or a window.
func (p *Program) combinesRowsOf(source *Stream, statements []*statement) bool {
	isStream := func(n name) bool {
		return !slices.ContainsFunc(p.Streams, func(s *Stream) bool { return s.Table && s.Name == n.text })
	}
	reached := []string{source.Name}
	for i := 0; i < len(reached); i++ {
		for _, s := range statements {
			switch {
			case !s.reads(reached[i]):
			case len(s.stages) > 0, s.join != nil && isStream(s.from) && isStream(s.join.other):
				return true
			case !slices.Contains(reached, s.into.text):
				reached = append(reached, s.into.text)
			}
		}
	}
	return slices.ContainsFunc(p.Queries, func(q *Query) bool { return q.Window != nil && slices.Contains(reached, q.Into.Name) })
}

// StatusProperty is the property of a reply that has its HTTP status.
const StatusProperty = "HTTP_SC"

// replyProperties lists the transport properties, written "trp:NAME", with which a source of replies can fill its fields: the fields of the
// row that caused the call, and for HTTP the status. It fails if the source has no sink.
func (c *checker) replyProperties(source *Stream) (properties []string) {
	k, found := source.Connector, false
	for _, s := range c.Streams {
		if s.Sink.Kind == k.repliesOf && s.Connector != nil && s.Connector.SinkID == k.SinkID {
			properties, found = append(properties, fieldNames(s.Fields)...), true
		}
	}
	if !found {
		c.fail(source.at, "no sink of the type "+string(k.repliesOf)+" has sink.id = '"+abbreviate(k.SinkID)+"'", "declare that sink in this program")
	}
	if k.repliesOf == ToHTTP {
		properties = append(properties, StatusProperty)
	}
	return properties
}

var identifierRegexp = regexp.MustCompile(`^\w+$`)

// connectorStream names the stream of a connector. The middle part has no hyphen, so the streams of two pipelines differ.
func connectorStream(pipeline, name, suffix string) string {
	if len(pipeline+"-"+name+suffix) > maxStreamName || !identifierRegexp.MatchString(name) {
		name = fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(name)))
	}
	return pipeline + "-" + name + suffix
}

// ConnectorOwner returns the pipeline that a stream belongs to, if its name is that of a connector's stream.
func ConnectorOwner(stream string) (pipeline string, ok bool) {
	rest, ok := strings.CutSuffix(stream, InboxSuffix)
	if !ok {
		rest, ok = strings.CutSuffix(stream, OutboxSuffix)
	}
	if end := strings.LastIndexByte(rest, '-'); ok && end > 0 {
		return rest[:end], true
	}
	return "", false
}
