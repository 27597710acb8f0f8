package client

import (
	"encoding/json"
	"testing"
)

// declaredProperties drops the run-time state that a location reports with a collection's settings, because a create request cannot contain it.
func TestDefinitionLeavesStateOut(t *testing.T) {
	t.Parallel()
	var shown map[string]json.RawMessage
	if err := json.Unmarshal([]byte(`{"id":"7","type":2,"events":false,"schema":null,"invariants":{},"strong":true,"consistency":"strong",
		"crdt":{"n":{"type":"counter","disputed":true}},"keyOptions":{"type":"autoincrement","lastValue":9}}`), &shown); err != nil {
		t.Fatal(err)
	}
	want := `{"crdt":{"n":{"type":"counter"}},"keyOptions":{"type":"autoincrement"},"strong":true,"type":2}`
	if got, err := json.Marshal(declaredProperties(shown)); err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}
