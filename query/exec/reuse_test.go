package exec

import (
	"bytes"
	"testing"
)

// An erased document must not stay in the pool.
func TestRecycledRunKeepsNoDocument(t *testing.T) {
	t.Parallel()
	text := []byte(`{"name":"canary"}`)
	new(Pool).Recycle(&Run{documents: documentBuffer{text}})
	if bytes.Contains(text, []byte("canary")) {
		t.Errorf("the pool holds %s", text)
	}
}
