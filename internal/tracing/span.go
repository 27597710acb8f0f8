package tracing

import (
	"context"
	"sync/atomic"
)

// Kind is the role of a span, as in OpenTelemetry.
type Kind int

// The kinds of spans.
const (
	Internal Kind = iota
	Server
	Client
	Consumer
)

// maxDescendants limits the spans below that of one request or message, because an import can commit any number of times.
const maxDescendants = 128

// Span is one step of a trace, or nil if the work is not traced. Any goroutine may start a child, even after End.
type Span struct {
	backend     Backend
	context     Context
	recording   Recording
	descendants *atomic.Int64 // shared by all spans of one request or message
}

func start(backend Backend, descendants *atomic.Int64, parent Context, kind Kind, name string) *Span {
	c, recording := backend.Start(parent, kind, name)
	return &Span{backend: backend, context: c, recording: recording, descendants: descendants}
}

type spanKey struct{}

// NewContext returns a context that carries a span. Without a span it returns ctx.
func NewContext(ctx context.Context, s *Span) context.Context {
	if s == nil {
		return ctx
	}
	return context.WithValue(ctx, spanKey{}, s)
}

// FromContext returns the span that a context carries, or nil.
func FromContext(ctx context.Context) *Span {
	s, _ := ctx.Value(spanKey{}).(*Span)
	return s
}

// Child starts a span below s. Its name is the operation, followed by the target unless that is empty.
func (s *Span) Child(kind Kind, operation, target string) *Span {
	if s == nil || s.descendants.Add(1) > maxDescendants {
		return nil
	}
	if target != "" {
		operation += " " + target
	}
	return start(s.backend, s.descendants, s.context, kind, operation)
}

// Context returns the identity of the span.
func (s *Span) Context() Context {
	if s == nil {
		return ""
	}
	return s.context
}

// SetString sets an attribute, unless the text is empty.
func (s *Span) SetString(key, text string) {
	if s != nil && text != "" {
		s.recording.SetString(key, text)
	}
}

// SetInt sets an attribute.
func (s *Span) SetInt(key string, n int) {
	if s != nil {
		s.recording.SetInt(key, n)
	}
}

// SetFabric sets the attributes that name a fabric.
func (s *Span) SetFabric(tenant, fabric string) {
	s.SetString("selvedge.tenant", tenant)
	s.SetString("db.namespace", fabric)
}

// End ends the span, as failed unless errorCode is empty. It takes a code, because the text of an error may quote data.
func (s *Span) End(errorCode string) {
	if s != nil {
		s.recording.End(errorCode)
	}
}
