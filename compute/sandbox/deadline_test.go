package sandbox_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/compute/quickjs"
)

// TestCancellationWhileCodeLoads cancels calls before the process has their code. They must be reported as canceled, not as failed.
func TestCancellationWhileCodeLoads(t *testing.T) {
	t.Parallel()
	p := newProcess(t)
	const source = "export default () => { for (;;); }"
	for i := range 20 {
		ctx, cancel := context.WithCancel(t.Context())
		f := jsFunction(fmt.Sprint("f", i), source)
		f.Source = func() (string, error) {
			cancel()
			return source, nil
		}
		if i%2 == 1 {
			cancel()
		}
		_, err := p.Run(ctx, f, []byte("1"), host{})
		cancel()
		var stopped *quickjs.Error
		if !errors.Is(err, context.Canceled) && (!errors.As(err, &stopped) || stopped.Reason != quickjs.Canceled) {
			t.Fatalf("call %d: %#v", i, err)
		}
	}
}
