package client

import (
	"context"
	"encoding/json"
	"net/http"
)

// Guest is a participant in a room: a named channel of a stream for presence and unstored broadcasts. Data is the guest's presence state.
type Guest struct {
	ID   string          `json:"id"`
	Data json.RawMessage `json:"data"`
}

// Guests lists the participants in a room of the stream.
func (s Stream) Guests(ctx context.Context, room string) ([]Guest, error) {
	var answer struct {
		Result []Guest `json:"result"`
	}
	err := s.client.do(ctx, &call{method: http.MethodGet, path: s.path("rooms", room), repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// Say broadcasts a message, encoded as JSON, to a room of the stream. It is not stored.
func (s Stream) Say(ctx context.Context, room string, message any) error {
	text, err := json.Marshal(message)
	if err != nil {
		return err
	}
	return s.client.do(ctx, &call{method: http.MethodPost, path: s.path("rooms", room), body: json.RawMessage(text)}, nil)
}
