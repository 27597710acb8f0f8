package command

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
)

// Message is a message of a stream.
type Message = api.StreamMessage

// Publish publishes messages, in one transaction for each region. Its result has their ids, except in an open transaction and over MQTT.
type Publish struct {
	Stream   string
	Kind     api.StreamKind
	Messages []Message
	Single   bool // the client has sent one payload with its key, and no list
}

// Name implements Command.
func (Publish) Name() string { return "publish" }

// Address implements Command.
func (p Publish) Address() Address {
	a := Address{Operation: "publishMessages", Target: api.Target{Collection: p.Stream}, NamesStream: true, StreamKind: p.Kind}
	if p.Single {
		a.Operation = "publishMessage"
	}
	return a
}

// Run implements Command.
func (p Publish) Run(ctx context.Context, s *api.Service, c *api.Call) ([]string, error) {
	streams := api.StreamsOf(s)
	p.Stream = streams.StoredName(c, p.Stream, p.Kind)
	if err := streams.CheckKindUnlessImplied(c, p.Stream, p.Kind); err != nil {
		return nil, err
	}
	return streams.Publish(ctx, c, p.Stream, p.Messages)
}

// Split implements Splitter.
func (p Publish) Split(rows *api.PlacedRows) ([]Part[Publish, []string], error) {
	if err := rows.CheckStreamKind(p.Kind); err != nil {
		return nil, err
	}
	limits := rows.Limits().Streams
	if err := limits.CheckCount(len(p.Messages)); err != nil {
		return nil, err
	}
	locate := func(m Message) (string, error) { return rows.RegionOfMessage(m.Key) }
	parts := byRegion[Publish, []string](p.Messages, locate, func(share []Message) Publish {
		return Publish{Stream: p.Stream, Messages: share, Single: p.Single}
	})
	if p.Single { // its error has no index
		return parts, parts[0].Err
	}
	return parts, admitParts(rows, parts)
}

// Merge implements Splitter.
func (Publish) Merge(_ *api.PlacedRows, parts []Part[Publish, []string]) ([]string, error) {
	if err := combinedError(parts); err != nil {
		return nil, err
	}
	return inOrder(parts, func(p *Part[Publish, []string]) []string { return p.Result })
}

// Code implements Command.
func (p Publish) Code(c *Coder) Publish {
	c.Strings(&p.Stream, (*string)(&p.Kind))
	Slice(c, &p.Messages, codeMessage)
	c.Bools(&p.Single)
	return p
}

// CodeResult implements Command.
func (Publish) CodeResult(c *Coder, ids *[]string) { Slice(c, ids, (*Coder).String) }

func codeMessage(c *Coder, m *api.StreamMessage) {
	c.String(&m.Key)
	Int(c, &m.EventTime)
	Int(c, &m.Due)
	c.Value(&m.Properties)
	c.Bytes(&m.Payload)
	c.Bools(&m.JSON, &m.Tag.MQTT, &m.Tag.Retain, &m.Tag.Shadowed, &m.Tag.Fault)
	Int(c, &m.Tag.QoS)
	Int(c, &m.Tag.Client)
}
