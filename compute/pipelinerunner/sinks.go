package pipelinerunner

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/outbox"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// A pipeline (a stream-processing job) can send its result rows to a sink: a log, a saved query, an MQTT topic or an HTTP endpoint.
// Nothing may be sent before the pipeline's transaction commits, so this file turns each row into a stream message that commits with
// it.

// publishRow publishes a row to its output stream, or to the stream that feeds its sink. m is the row as a message.
func (o *Output) publishRow(v *fabric.View, row *flow.Row, m *codec.Message) error {
	// The pipeline may run in a region: a separate database for rows that only certain locations may store. Its transaction cannot write
	// the main fabric, so export queues a row that is bound there for later delivery.
	if o.region.isExported(row) {
		return o.export(row)
	}
	// In a region, the message key can say whose personal data the message holds.
	if err := o.setRegionKey(v, row, m); err != nil {
		return err
	}
	sink, doc := &row.Into.Sink, value.Lazy(row.Text)
	content := doc // the payload: its JSON, or its text as a string
	if row.Into.MapsMessages() {
		var err error
		if m.Payload, err = row.Into.Payload(row.Text); err != nil {
			return err
		}
		if m.JSON, content = row.Into.Format() == pipeline.JSON, value.Lazy(m.Payload); !m.JSON {
			content = value.String(string(m.Payload))
		}
	}
	switch sink.Kind {
	case pipeline.ToLog:
		m.JSON = true
		m.Payload = value.AppendJSON(nil, value.Object(value.Member{Name: "prefix", Value: value.String(sink.Target)}, value.Member{Name: "row", Value: content},
			value.Member{Name: "sink", Value: value.String(row.Into.Name)}))
		return o.publish(o.pipeline+LogSuffix, m)
	case pipeline.ToQuery:
		if k := row.Into.Connector; k != nil && k.IgnoreParams {
			content = value.Object()
		}
		return o.publishCall(row, m, value.Object(value.Member{Name: "parameters", Value: content}, value.Member{Name: "worker", Value: value.String(sink.Target)}))
	case pipeline.ToMQTT:
		topic, err := expandTemplate(sink.Target, doc, checkTopicLevel)
		if err != nil {
			return err
		}
		name, key := stream.SplitTopic(topic, func(name string) bool {
			c, ok := v.FindStream(name)
			return ok && c.Stream != nil && !reserved.Hidden(name)
		})
		if c, ok := v.Collection(name); ok && c.Placement != nil {
			return fmt.Errorf("the stream %s is stored in regions, and the pipeline runs outside them", errcode.Quote(name))
		}
		m.Key = []byte(key)
		return o.publishTopic(name, m)
	case pipeline.ToHTTP:
		r, err := sinkRequest(row.Into, doc, m.Payload)
		if err != nil {
			return err
		}
		if k := row.Into.Connector; k != nil {
			r.Reply = k.SinkID // the pipeline's inputs with this id receive the HTTP responses
		}
		return o.publishCall(row, m, r.Value())
	}
	return o.publish(row.Into.Target, m)
}

// publishCall queues the HTTP request or saved-query call of a row in the pipeline's outbox stream, from which it is sent after the commit.
func (o *Output) publishCall(row *flow.Row, m *codec.Message, content value.Value) error {
	if k := row.Into.Connector; k != nil && k.SinkID != "" {
		// Record the sink and the row, so that the reply can be routed to the pipeline's inputs that consume it.
		content = content.With(outbox.CallField, outbox.CallFieldValue(k.SinkID, value.Lazy(row.Text)))
	}
	m.Payload, m.JSON = value.AppendJSON(nil, content), true
	return o.publish(o.pipeline+OutboxSuffix, m)
}

// sinkRequest returns the request that an http sink sends for a row and its payload.
func sinkRequest(s *pipeline.Stream, row value.Value, payload []byte) (requests.Request, error) {
	sink := &s.Sink
	address, err := expandTemplate(sink.Target, row, escapeURLPart)
	if err != nil {
		return requests.Request{}, err
	}
	if slices.ContainsFunc(sink.Headers, func(h value.Member) bool { return strings.EqualFold(h.Name, requests.KeyHeader) }) {
		return requests.Request{}, errors.New("headers gives all rows the same Idempotency-Key: name a field with the option idempotency.key instead")
	}
	headers := value.Object(slices.Clone(sink.Headers)...)
	if sink.KeyField != "" {
		key, _ := row.Get(sink.KeyField)
		headers = headers.With(requests.KeyHeader, value.String(pipeline.PlainText(key)))
	}
	body := row
	if s.MapsMessages() {
		body = value.String(string(payload))
		if !slices.ContainsFunc(sink.Headers, func(h value.Member) bool { return strings.EqualFold(h.Name, "Content-Type") }) {
			headers = headers.With("Content-Type", value.String(s.ContentType()))
		}
	}
	options := value.Object(value.Member{Name: "method", Value: value.String(cmp.Or(sink.Method, "POST"))},
		value.Member{Name: "headers", Value: headers}, value.Member{Name: "body", Value: body})
	if sink.Method == "GET" {
		options = options.Without("body")
	}
	if sink.Secret != "" {
		options = options.With("sign", value.String(sink.Secret))
	}
	return requests.Read(address, options)
}

// expandTemplate replaces each {{field}} of a template by that field of a row. escape checks and encodes a value; inQuery reports that it follows a "?".
func expandTemplate(template string, row value.Value, escape func(text string, inQuery bool) (string, error)) (string, error) {
	var b strings.Builder
	for {
		before, rest, found := strings.Cut(template, "{{")
		b.WriteString(before)
		if !found {
			return b.String(), nil
		}
		name, after, _ := strings.Cut(rest, "}}")
		field, _ := row.Get(name)
		text, err := escape(pipeline.PlainText(field), strings.Contains(b.String(), "?"))
		if err != nil {
			return "", err
		}
		b.WriteString(text)
		template = after
	}
}

// checkTopicLevel refuses a value that is not exactly one level of an MQTT topic.
func checkTopicLevel(text string, _ bool) (string, error) {
	if text == "" || strings.ContainsAny(text, "/+#\x00") || !utf8.ValidString(text) {
		return "", fmt.Errorf("%s cannot be a level of a topic", errcode.Quote(text))
	}
	return text, nil
}

// escapeURLPart escapes a value for a URL, and refuses a path segment that would lead to another path.
func escapeURLPart(text string, inQuery bool) (string, error) {
	if inQuery {
		return url.QueryEscape(text), nil
	}
	if text == "" || text == "." || text == ".." {
		return "", fmt.Errorf("%s cannot be a part of an address", errcode.Quote(text))
	}
	return url.PathEscape(text), nil
}
