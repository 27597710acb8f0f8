package progress

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"
)

func TestElapsedTimeIsPrintedUntilTheWorkEnds(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	start, ticks := time.Unix(0, 0), make(chan time.Time)
	err := printElapsed(&out, "copying", start, ticks, func() error {
		ticks <- start.Add(5 * time.Second)
		ticks <- start.Add(10 * time.Minute)
		return io.EOF
	})
	if !errors.Is(err, io.EOF) || out.String() != "copying, 5s so far\ncopying, 10m0s so far\n" {
		t.Errorf("got %q, %v", out.String(), err)
	}
}
