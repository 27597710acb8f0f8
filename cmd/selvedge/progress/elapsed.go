package progress

import (
	"fmt"
	"io"
	"time"
)

// While runs work that reports no progress of its own, and prints the elapsed time every few seconds.
func While(out io.Writer, activity string, work func() error) error {
	ticker := time.NewTicker(ReportEvery)
	defer ticker.Stop()
	return printElapsed(out, activity, time.Now(), ticker.C, work)
}

func printElapsed(out io.Writer, activity string, start time.Time, ticks <-chan time.Time, work func() error) error {
	done := make(chan error, 1)
	go func() { done <- work() }()
	for {
		select {
		case err := <-done:
			return err
		case now := <-ticks:
			fmt.Fprintf(out, "%s, %s so far\n", activity, now.Sub(start).Round(time.Second))
		}
	}
}
