package exec

import (
	"bytes"
	"testing"
)

// Recycling a Run wipes its buffer, so that a document that is later erased does not survive in the pool.
func TestRecycledRunKeepsNoDocument(t *testing.T) {
	t.Parallel()
	text := []byte(`{"name":"canary"}`)
	new(Pool).Recycle(&Run{documents: documentBuffer{text}})
	if bytes.Contains(text, []byte("canary")) {
		t.Errorf("the pool holds %s", text)
	}
}
