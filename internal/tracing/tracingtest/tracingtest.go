// Package tracingtest records spans in memory for tests.
package tracingtest

import (
	"fmt"
	"sync"

	"github.com/selvedge-db/selvedge/internal/tracing"
)

// Backend implements tracing.Backend. The zero value is ready for use.
type Backend struct {
	mu    sync.Mutex
	paths map[tracing.Context]string
}

// Start implements tracing.Backend.
func (b *Backend) Start(parent tracing.Context, _ tracing.Kind, name string) (tracing.Context, tracing.Recording) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.paths == nil {
		b.paths = map[tracing.Context]string{}
	}
	c := tracing.Context(fmt.Sprintf("%0*d", tracing.ContextBytes, len(b.paths)))
	b.paths[c] = b.paths[parent] + "/" + name
	return c, recording{}
}

// Path returns the names of a span's ancestors and its own, each after a slash. It is empty for an unknown span.
func (b *Backend) Path(c tracing.Context) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.paths[c]
}

type recording struct{}

func (recording) SetString(_, _ string) {}
func (recording) SetInt(string, int)    {}
func (recording) End(string)            {}
