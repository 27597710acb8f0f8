package api

import (
	"context"
	"encoding/base64"
	"hash/fnv"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// A stream can retain the last message of each key. Retained messages are documents of the collection STREAM-retained, which
// replicate as other documents do and can be queried. They have no end of their own.

// RetainedEnd is what the name of a collection of retained messages has after that of the stream.
const RetainedEnd = "-retained"

// extraRetains marks the collections that were made for retained messages. Others of that name have rights of their own.
const extraRetains = "retains"

func retains(in *fabric.Collection) bool { return in != nil && in.Extra[extraRetains] != "" }

// Publication is a message for a stream.
type Publication struct {
	Stream string
	StreamMessage
	Retain bool // keep it as the retained message of its key; an empty payload deletes the retained message
}

// PublishAll publishes messages to several streams in one transaction.
func (s Streams) PublishAll(ctx context.Context, c *Call, list []Publication) error {
	if c.joined != nil {
		return Fail(TransactionOperation, "messages are published by themselves, or by an atomic batch")
	}
	var t fabric.Transaction
	var names []string
	of := map[string][]StreamMessage{}
	retained := map[string]int{}
	for i := range list {
		p := &list[i]
		if of[p.Stream] == nil {
			if err := s.MayPublish(c, p.Stream); err != nil {
				return err
			}
			names = append(names, p.Stream)
		}
		if err := checkTriggerForm(c, p.Stream, &p.StreamMessage); err != nil {
			return err
		}
		of[p.Stream] = append(of[p.Stream], p.StreamMessage)
		if p.Retain {
			retained[p.Stream+"/"+p.Key] = i
		}
	}
	for _, name := range names {
		batch, err := s.service.limits.Streams.encode(of[name])
		if err != nil {
			return err
		}
		t.Messages = append(t.Messages, fabric.MessagesWrite{Stream: name, Batch: batch})
	}
	for i := range list {
		if p := &list[i]; p.Retain && retained[p.Stream+"/"+p.Key] == i {
			w, err := s.retain(ctx, c, p)
			if err != nil {
				return err
			}
			t.Writes = append(t.Writes, w)
		}
	}
	if len(t.Writes) == 0 {
		_, err := s.service.carryOut(ctx, c, t)
		return orNil(err)
	}
	// The right to publish is the right to retain: the collection belongs to the stream.
	receipt, err := c.Fabric.Commit(ctx, t)
	if err != nil {
		return AsError(err)
	}
	c.committed(&receipt)
	return nil
}

// retain makes the write of a retained message, and its collection if there is none.
func (s Streams) retain(ctx context.Context, c *Call, p *Publication) (w fabric.Write, err error) {
	name := p.Stream + RetainedEnd
	if err := checkName("collection of retained messages", name, false); err != nil {
		return w, err
	}
	if _, ok := c.Fabric.Collection(name); !ok {
		in, _ := c.Fabric.Collection(p.Stream)
		spec := fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Model: ModelDoc, Local: in.Local, Extra: map[string]string{extraRetains: "true"}}
		if _, err := c.Fabric.CreateCollection(ctx, spec, nil); err != nil && AsError(err).Code != CollectionExists {
			return w, AsError(err)
		}
	}
	if in, _ := c.Fabric.Collection(name); !retains(in) {
		return w, Fail(CollectionType, "%s cannot hold the retained messages of the stream: a collection of that name was made for something else", quote(name))
	}
	if len(p.Payload) == 0 {
		w = fabric.NewWrite(fabric.Remove, name, retainedKey(p.Key), value.Null())
		w.IgnoreAbsent = true
		return w, nil
	}
	members := []value.Member{{Name: "key", Value: value.String(p.Key)}}
	exact := false
	if p.JSON {
		if v, err := value.Parse(p.Payload, value.DefaultLimits); err == nil {
			members = append(members, value.Member{Name: "value", Value: v})
			exact = string(value.AppendJSON(nil, v)) == string(p.Payload)
		}
	} else if utf8.Valid(p.Payload) {
		members = append(members, value.Member{Name: "value", Value: value.String(string(p.Payload))}) // for queries
	}
	if !exact { // spaces and the like are part of the message
		members = append(members, value.Member{Name: "payload", Value: value.String(base64.StdEncoding.EncodeToString(p.Payload))})
	}
	if !p.Properties.IsNull() {
		members = append(members, value.Member{Name: "properties", Value: p.Properties})
	}
	return fabric.NewWrite(fabric.Upsert, name, retainedKey(p.Key), value.Object(members...)), nil
}

// retainedKey writes the key of a message as one of a document: in the same order below a slash, and shortened with a hash.
func retainedKey(key string) string {
	const hex, most = "0123456789ABCDEF", 200
	var out strings.Builder
	for _, c := range []byte(key) {
		switch {
		case c == '/':
			out.WriteByte(':')
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '_', c == '-', c == '.':
			out.WriteByte(c)
		default:
			out.Write([]byte{'=', hex[c>>4], hex[c&15]})
		}
	}
	if out.Len() == 0 {
		return "=" // a message without a key
	}
	if out.Len() <= most {
		return out.String()
	}
	h := fnv.New128a()
	_, _ = h.Write([]byte(key))
	return out.String()[:most] + "==" + base64.RawURLEncoding.EncodeToString(h.Sum(nil))
}

// retainedAtOnce is how many documents Retained looks at.
const retainedAtOnce = 100

// Retained gives retained messages whose keys begin with a prefix, a page at a time. Next is the after of the following page, empty
// after the last.
func (s Streams) Retained(ctx context.Context, c *Call, stream, prefix, after string) (out []StreamMessage, next string, err error) {
	v, _, err := streamFor(c, stream, policy.Read)
	if err != nil {
		return nil, "", err
	}
	defer shut(v)
	name := stream + RetainedEnd
	if in, _ := v.Collection(name); !retains(in) {
		return nil, "", nil
	}
	begin := ""
	if prefix != "" {
		begin, _, _ = strings.Cut(retainedKey(prefix), "==")
	}
	if after == "" && begin != "" {
		d, found, err := v.Get(name, begin)
		if err != nil {
			return nil, "", AsError(err)
		}
		if after = begin; found {
			out = append(out, retainedMessage(&d))
		}
	}
	n := 0
	err = v.Each(name, after, false, func(d fabric.Document) bool {
		if !strings.HasPrefix(d.Key, begin) {
			next = ""
			return false
		}
		if n == retainedAtOnce {
			return false
		}
		n++
		if next = ""; n == retainedAtOnce {
			next = d.Key
		}
		out = append(out, retainedMessage(&d))
		return true
	})
	if err != nil {
		return nil, "", AsError(err)
	}
	return out, next, c.settle(ctx, v)
}

func retainedMessage(d *fabric.Document) StreamMessage {
	doc, _ := d.Value() // it was stored as an object
	key, _ := doc.Get("key")
	m := StreamMessage{Key: key.Str(), Published: d.Stamp.Time.Millis(), ID: d.Stamp.String() + "-" + strconv.Itoa(0)}
	m.Properties, _ = doc.Get("properties")
	if payload, ok := doc.Get("payload"); ok {
		m.Payload, _ = base64.StdEncoding.DecodeString(payload.Str())
		return m
	}
	v, _ := doc.Get("value")
	m.Payload, m.JSON = value.AppendJSON(nil, v), true
	return m
}
