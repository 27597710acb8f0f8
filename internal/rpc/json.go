package rpc

import (
	"context"
	"encoding/json"
	"fmt"
)

// HandleJSON registers a method whose request and reply are JSON.
func HandleJSON[In, Out any](c *Conn, method string, handler func(context.Context, In) (Out, error)) {
	c.Handle(method, func(ctx context.Context, body []byte) ([]byte, error) {
		var in In
		if err := json.Unmarshal(body, &in); err != nil {
			return nil, fmt.Errorf("request of %s: %w", method, err)
		}
		out, err := handler(ctx, in)
		if err != nil {
			return nil, err
		}
		return json.Marshal(out)
	})
}

// CallJSON calls a method that HandleJSON has registered.
func CallJSON[Out any](ctx context.Context, c *Conn, method string, in any) (out Out, err error) {
	body, err := json.Marshal(in)
	if err != nil {
		return out, fmt.Errorf("request of %s: %w", method, err)
	}
	if body, err = c.Call(ctx, method, body); err != nil {
		return out, err
	}
	if err := json.Unmarshal(body, &out); err != nil {
		return out, fmt.Errorf("reply of %s: %w", method, err)
	}
	return out, nil
}
