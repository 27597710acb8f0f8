package rpc

import (
	"context"
	"encoding/json"
	"fmt"
)

// Codec is the wire form of a request or a reply. A nil function uses encoding/json.
type Codec[V any] struct {
	Encode func(V) ([]byte, error)
	Decode func([]byte) (V, error)
}

// Marshal returns the bytes of v.
func (c Codec[V]) Marshal(v V) ([]byte, error) {
	if c.Encode != nil {
		return c.Encode(v)
	}
	escaping := v // so that only JSON moves a value to the heap
	return json.Marshal(&escaping)
}

// Unmarshal is the inverse of Marshal.
func (c Codec[V]) Unmarshal(body []byte) (V, error) {
	if c.Decode != nil {
		return c.Decode(body)
	}
	var v V
	err := json.Unmarshal(body, &v)
	return v, err
}

// Opaque is the codec of an envelope that the transport passes on unread, and of a reply that its producer has encoded.
func Opaque() Codec[[]byte] {
	same := func(body []byte) ([]byte, error) { return body, nil }
	return Codec[[]byte]{same, same}
}

// Method declares a request of type R with a reply of type T.
type Method[R, T any] struct {
	Name    string
	Request Codec[R]
	Reply   Codec[T]
}

// Handle registers the method. Calls run concurrently, and each owns the bytes from which its request was decoded. The bytes of a reply
// must not change after the handler has returned.
func (m Method[R, T]) Handle(c *Conn, handler func(context.Context, R) (T, error)) {
	c.handle(m.Name, func(ctx context.Context, body []byte) ([]byte, error) { return m.Serve(ctx, body, handler) })
}

// Serve answers a request that has arrived in some other way than over a Conn.
func (m Method[R, T]) Serve(ctx context.Context, body []byte, handler func(context.Context, R) (T, error)) ([]byte, error) {
	request, err := m.Request.Unmarshal(body)
	if err != nil {
		return nil, fmt.Errorf("request of %s: %w", m.Name, err)
	}
	reply, err := handler(ctx, request)
	if err != nil {
		return nil, err
	}
	return m.Reply.Marshal(reply)
}

// Call runs the method at the other end of a connection.
func (m Method[R, T]) Call(ctx context.Context, c *Conn, request R) (T, error) {
	return m.Over(request, func(body []byte) ([]byte, error) { return c.Call(ctx, m.Name, body) })
}

// Over runs the method through a function that carries its bytes.
func (m Method[R, T]) Over(request R, carry func([]byte) ([]byte, error)) (none T, _ error) {
	body, err := m.Request.Marshal(request)
	if err != nil {
		return none, fmt.Errorf("request of %s: %w", m.Name, err)
	}
	if body, err = carry(body); err != nil {
		return none, err
	}
	reply, err := m.Reply.Unmarshal(body)
	if err != nil {
		return none, fmt.Errorf("reply of %s: %w", m.Name, err)
	}
	return reply, nil
}

// HandleJSON registers a method whose request and reply are JSON.
func HandleJSON[In, Out any](c *Conn, method string, handler func(context.Context, In) (Out, error)) {
	Method[In, Out]{Name: method}.Handle(c, handler)
}

// CallJSON calls a method that HandleJSON has registered.
func CallJSON[Out any](ctx context.Context, c *Conn, method string, in any) (Out, error) {
	return Method[any, Out]{Name: method}.Call(ctx, c, in)
}
