package sandbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/compute/typescript"
)

// compilation is the result of compiling TypeScript, as sent to the parent.
type compilation struct {
	typescript.Compiled
	Error  *typescript.Error `json:"error,omitempty"`
	Failed string            `json:"failed,omitempty"` // the text of any other error
}

// compile translates TypeScript and returns a compilation as JSON.
func compile(name, source string) []byte {
	var c compilation
	result, err := typescript.Compile(name, source)
	if err != nil && !errors.As(err, &c.Error) {
		c.Failed = err.Error()
	}
	c.Compiled = result
	text, _ := json.Marshal(&c) // strings and numbers cannot fail
	return text
}

func decodeCompilation(text []byte) (typescript.Compiled, error) {
	var c compilation
	err := json.Unmarshal(text, &c)
	switch {
	case err != nil:
		return c.Compiled, fmt.Errorf("sandbox process: %w", err)
	case c.Error != nil:
		return c.Compiled, c.Error
	case c.Failed != "":
		return c.Compiled, fmt.Errorf("TypeScript: %s", c.Failed)
	}
	return c.Compiled, nil
}

// Compile translates a TypeScript module to JavaScript.
func (p *Pool) Compile(_ context.Context, _, name, source string) (typescript.Compiled, error) {
	return decodeCompilation(compile(name, source))
}
