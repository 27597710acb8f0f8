package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

// faultCommands builds `fn faults` or `pipeline faults`. A fault is the dead-letter record of a message or row that could not be handled.
type faultCommands struct {
	app      *app
	pipeline bool
}

// command builds the command group `faults`, whose only subcommand is retry.
func (f faultCommands) command() *cobra.Command {
	noun, argument, example := "function", "FUNCTION", "  selvedge fn faults retry greet"
	effect := "The function gets each event again, and each request is queued again with its original URL and Idempotency-Key."
	if f.pipeline {
		noun, argument, example = "pipeline", "PIPELINE", "  selvedge pipeline faults retry averages"
		effect = "The requests and saved queries of its sinks are queued again. Other faults are skipped."
	}
	var since string
	retry := f.app.withClientFlags(&cobra.Command{
		Use:   "retry " + argument,
		Short: "Retry the faults of a " + noun + ", each once",
		Long: "Retry the faults of a " + noun + " that no location has retried yet.\n" + effect +
			"\nA retry that fails leaves a new fault, which the next run retries. The faults stay in the stream NAME-faults.",
		Example: example,
		Args:    cobra.ExactArgs(1),
		RunE:    func(cmd *cobra.Command, args []string) error { return f.retry(cmd.Context(), noun, args[0], since) },
	})
	retry.Flags().StringVar(&since, "since", "", "skip earlier faults for good: 2026-01-31T12:00:00Z, or a duration before now such as 24h")
	return holding("faults", "Handle the faults of a "+noun+" again", example, retry)
}

// parseSince returns the zero time for an empty flag.
func parseSince(text string, now time.Time) (time.Time, error) {
	if ago, err := time.ParseDuration(text); err == nil && ago >= 0 {
		return now.Add(-ago), nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil && text != "" {
		return at, usagef("--since %s: want a time such as 2026-01-31T12:00:00Z, or a duration before now such as 24h", text)
	}
	return at, nil
}

func (f faultCommands) retry(ctx context.Context, noun, name, since string) error {
	from, err := parseSince(since, time.Now())
	if err != nil {
		return err
	}
	c, err := f.app.connect(true)
	if err != nil {
		return err
	}
	n, err := client.Handler{Client: c, Name: name, Pipeline: f.pipeline}.RetryFaults(ctx, from)
	if err != nil {
		return fmt.Errorf("%s %s: %w", noun, name, err)
	}
	f.app.noteOmittedRegions(ctx, c, "", false)
	if n.Unmarked > 0 { // faults without the tag that proves that the server wrote them
		fmt.Fprintf(f.app.err, "note: %d of the skipped faults come from a client or an earlier version, and are never retried: handle them by hand from the stream %s-faults\n", n.Unmarked, name)
	}
	err = f.app.done(map[string]any{noun: name, "retried": n.Retried, "failed": n.Failed, "skipped": n.Skipped, "unmarked": n.Unmarked},
		"faults of %s: %d retried, %d failed again, %d skipped", name, n.Retried, n.Failed, n.Skipped)
	if err == nil && n.Retried > 0 {
		fmt.Fprintf(f.app.err, "note: a request counts as retried once it is queued, and keeps its original URL; if it fails again, it leaves a new fault: selvedge stream read %s-faults --after earliest\n", name)
	}
	if err == nil && n.Failed > 0 {
		err = advise(fmt.Errorf("%s %s has failed again for %d of its faults", noun, name, n.Failed), "selvedge fn logs %s shows the errors", name)
	}
	return err
}
