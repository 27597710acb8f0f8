package api

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/compute/streaming"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// outcome is what a step writes and publishes.
type outcome struct {
	pipeline string
	writes   []fabric.Write
	streams  []outgoing
	maxBytes int        // of one message
	writer   *rowWriter // has done the writes already; nil when they are committed as one batch
}

type outgoing struct {
	name     string
	messages int
	data     []byte // without the head of a batch
}

// outcome makes writes and messages of a result, whose events came of messages.
func (x *pipedSlice) outcome(r *flow.Result, of []streaming.Message) *outcome {
	out := &outcome{pipeline: x.pipe.name, maxBytes: x.pipe.maxMessage}
	var properties []byte
	depth := -1
	for i := range r.Rows {
		row := &r.Rows[i]
		if row.Depth >= mostDepth {
			x.run.Faults++
			out.circle(row.Depth, value.Member{Name: "row", Value: value.Lazy(row.Text)})
			continue
		}
		if row.Into.Table {
			if w := documentWrite(row); row.Refused == nil {
				out.writes = append(out.writes, w)
			} else {
				x.run.Faults++
				out.fault(row.Depth, AsError(row.Refused).Message, value.Member{Name: "collection", Value: value.String(w.Collection)}, value.Member{Name: "document", Value: w.Document})
			}
			continue
		}
		if depth != int(row.Depth) {
			depth, properties = int(row.Depth), deeper(row.Depth)
		}
		m := codec.Message{EventTime: row.Time, Properties: properties, Payload: row.Text, JSON: true}
		if row.Into.Key >= 0 {
			key, _ := value.Lazy(row.Text).Get(row.Into.Fields[row.Into.Key].Name)
			m.Key = []byte(plainText(key))
		}
		if err := x.sink(out, row, &m); err != nil {
			x.run.Faults++
			out.fault(row.Depth, err.Error(), value.Member{Name: "row", Value: value.Lazy(row.Text)})
		}
	}
	for _, f := range r.Faults {
		if f.Event < 0 {
			out.fault(f.Depth, f.Err.Error())
			continue
		}
		out.fault(f.Depth, f.Err.Error(), value.Member{Name: "event", Value: messageValue(&of[f.Event])})
	}
	if late := x.pipe.plan.Program.Late; late != "" {
		for _, i := range r.Late {
			out.late(late, &of[i])
		}
	}
	return out
}

// documentWrite makes a write of a row for a table.
func documentWrite(row *flow.Row) fabric.Write {
	doc := value.Lazy(row.Text)
	w := fabric.NewWrite(fabric.Upsert, row.Into.Target, "", doc)
	if w.Depth = int(row.Depth) + 1; row.Change == pipeline.Put {
		return w
	}
	key, _ := doc.Get("_key")
	w.Op, w.Key, w.Document, w.MergeObjects = fabric.Update, plainText(key), doc.Without("_key"), false
	if row.Change == pipeline.Remove {
		w.Op, w.Document, w.IgnoreAbsent = fabric.Remove, value.Null(), true
	}
	return w
}

// plainText is a value as a key or a part of an address has it: a string as it is, anything else as JSON, and nothing for null.
func plainText(v value.Value) string {
	switch v.Kind() {
	case value.KindNull:
		return ""
	case value.KindString:
		return v.Str()
	}
	return v.String()
}

// deeper are the properties of a message that was made of those of a depth.
func deeper(depth uint8) []byte {
	return value.AppendJSON(nil, value.Object(value.Member{Name: depthName, Value: value.String(strconv.Itoa(int(depth) + 1))}))
}

func (o *outcome) circle(depth uint8, about value.Member) {
	o.fault(depth, "the message has passed "+strconv.Itoa(mostDepth)+" pipelines, which may go in circles", about)
}

// late publishes a message again that came too late.
func (o *outcome) late(stream string, m *streaming.Message) {
	depth := depthOf(m)
	if depth >= mostDepth {
		o.circle(depth, value.Member{Name: "event", Value: messageValue(m)})
		return
	}
	at := m.EventTime
	if at == 0 {
		at = m.Stamp.Time.Millis()
	}
	if err := o.publish(stream, &codec.Message{Key: m.Key, EventTime: at, Properties: deeper(depth), Payload: m.Payload, JSON: m.JSON}); err != nil {
		o.fault(depth, err.Error(), value.Member{Name: "event", Value: messageValue(m)})
	}
}

// sink publishes a row to its stream, or to the one that stands for its sink.
func (x *pipedSlice) sink(out *outcome, row *flow.Row, m *codec.Message) error {
	to, doc := &row.Into.Sink, value.Lazy(row.Text)
	switch to.Kind {
	case pipeline.ToLog:
		m.Payload = value.AppendJSON(nil, value.Object(value.Member{Name: "prefix", Value: value.String(to.To)}, value.Member{Name: "row", Value: doc},
			value.Member{Name: "sink", Value: value.String(row.Into.Name)}))
		return out.publish(x.pipe.name+pipelineLog, m)
	case pipeline.ToQuery:
		m.Payload = value.AppendJSON(nil, value.Object(value.Member{Name: "parameters", Value: doc}, value.Member{Name: "worker", Value: value.String(to.To)}))
		return out.publish(x.pipe.name+pipelineRequests, m)
	case pipeline.ToMQTT:
		topic, err := filled(to.To, doc, func(text string, _ bool) (string, error) {
			if text == "" || strings.ContainsAny(text, "/+#\x00") || !utf8.ValidString(text) {
				return "", fmt.Errorf("%s cannot be a level of a topic", quote(text))
			}
			return text, nil
		})
		if err != nil {
			return err
		}
		stream, key := SplitTopic(topic, func(name string) bool { return StreamsOf(x.pipe.service).Exists(x.pipe.call, name) })
		m.Key = []byte(key)
		return out.publish(stream, m)
	case pipeline.ToHTTP:
		address, err := filled(to.To, doc, func(text string, query bool) (string, error) {
			if query {
				return url.QueryEscape(text), nil
			}
			if text == "" || text == "." || text == ".." {
				return "", fmt.Errorf("%s cannot be a part of an address", quote(text))
			}
			return url.PathEscape(text), nil
		})
		if err != nil {
			return err
		}
		method := to.Method
		if method == "" {
			method = "POST"
		}
		r, err := requests.Read(address, value.Object(value.Member{Name: "method", Value: value.String(method)},
			value.Member{Name: "headers", Value: value.Object(to.Headers...)}, value.Member{Name: "body", Value: doc}))
		if err != nil {
			return err
		}
		m.Payload = value.AppendJSON(nil, r.Value())
		return out.publish(x.pipe.name+pipelineRequests, m)
	}
	return out.publish(row.Into.Target, m)
}

// filled puts fields of a row into a text that has {{field}}. plain makes of a value what can stand there, behind a ? or not.
func filled(text string, row value.Value, plain func(text string, query bool) (string, error)) (string, error) {
	var b strings.Builder
	for {
		before, rest, some := strings.Cut(text, "{{")
		b.WriteString(before)
		if !some {
			return b.String(), nil
		}
		name, after, _ := strings.Cut(rest, "}}")
		v, _ := row.Get(name)
		one, err := plain(plainText(v), strings.Contains(b.String(), "?"))
		if err != nil {
			return "", err
		}
		b.WriteString(one)
		text = after
	}
}

// messageValue shows a message in the stream of faults.
func messageValue(m *streaming.Message) value.Value {
	out := []value.Member{{Name: "id", Value: value.String(messageID(m))}}
	if len(m.Key) > 0 {
		out = append(out, value.Member{Name: "key", Value: value.String(string(m.Key))})
	}
	if m.EventTime != 0 {
		out = append(out, value.Member{Name: "eventTime", Value: value.Int(m.EventTime)})
	}
	if content, err := value.Parse(m.Payload, value.DefaultLimits); m.JSON && err == nil {
		out = append(out, value.Member{Name: "value", Value: content})
	} else {
		out = append(out, value.Member{Name: "text", Value: value.String(string(m.Payload))})
	}
	return value.Object(out...)
}

// fault publishes what the pipeline cannot handle, which came of messages of a depth. Other pipelines may read it, so the depth goes on; what has gone in
// circles through streams of faults ends here, and is counted alone.
func (o *outcome) fault(depth uint8, why string, about ...value.Member) {
	if depth > mostDepth {
		return
	}
	message := func(why string, about []value.Member) *codec.Message {
		about = append(about, value.Member{Name: "error", Value: value.String(why)}, value.Member{Name: "pipeline", Value: value.String(o.pipeline)})
		return &codec.Message{Properties: deeper(depth), Payload: value.AppendJSON(nil, value.Object(about...)), JSON: true}
	}
	if o.publish(o.pipeline+pipelineFaults, message(why, about)) != nil {
		o.add(o.pipeline+pipelineFaults, message(fmt.Sprintf("%.300s; the data is too large to be part of this fault", why), nil))
	}
}

// publish adds a message. It refuses one that is too large, because that would fail the whole step.
func (o *outcome) publish(stream string, m *codec.Message) error {
	if size := len(m.Key) + len(m.Properties) + len(m.Payload); size > o.maxBytes {
		return fmt.Errorf("the message for %s has %d bytes, at most %d are allowed: select shorter fields", quote(stream), size, o.maxBytes)
	}
	o.add(stream, m)
	return nil
}

func (o *outcome) add(stream string, m *codec.Message) {
	i := 0
	for i < len(o.streams) && o.streams[i].name != stream {
		i++
	}
	if i == len(o.streams) {
		o.streams = append(o.streams, outgoing{name: stream})
	}
	o.streams[i].messages++
	o.streams[i].data = codec.AppendMessage(o.streams[i].data, m)
}

func (o *outcome) batches() (out []fabric.MessagesWrite) {
	for _, s := range o.streams {
		batch := append(codec.AppendMessagesHead(make([]byte, 0, len(s.data)+16), codec.Producer{}, s.messages), s.data...)
		out = append(out, fabric.MessagesWrite{Stream: s.name, Batch: batch})
	}
	return out
}
