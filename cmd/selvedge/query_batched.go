package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
)

// checkBatched refuses the flags that a batched query would ignore.
func (f *queryFlags) checkBatched(output string) error {
	switch {
	case f.batched == "" && f.cancel:
		return usagef("--cancel needs --batched ID")
	case f.batched == "":
	case f.live, f.explain, f.profile, f.timing, f.running, f.slow, f.kill != "", f.memory != 0, f.maxRuntime != 0, f.fullCount, f.stream,
		f.partial, len(f.rules)+len(f.columns) > 0:
		return usagef("--batched can be combined only with --file, --bind, --batch, --fail-on-warning and --cancel")
	case output == outputCSV || output == outputLines:
		return usagef("--output %s is for rows: want table, json or yaml", output)
	}
	return nil
}

func (a *app) runBatched(ctx context.Context, c *client.Client, q client.Query, id string) error {
	var bar *progress.Progress
	var scanned int64
	var warnings []client.QueryWarning
	last, err := c.RunBatched(ctx, client.BatchedQuery{ID: id, Text: q.Text, Bind: q.Bind, BatchSize: q.BatchSize, FailOnWarning: q.FailOnWarning},
		func(p client.BatchedProgress) {
			if bar == nil {
				bar = progress.OfRows(a.err, "scanned", p.Total, p.State != "running")
			}
			bar.Rows(p.Scanned - scanned)
			scanned = p.Scanned
			for _, w := range p.Warnings {
				if !slices.ContainsFunc(warnings, func(seen client.QueryWarning) bool { return seen.Code == w.Code }) {
					warnings = append(warnings, w)
				}
			}
		})
	if bar != nil {
		bar.Close()
	}
	if a.warn(warnings); err == nil {
		return a.printBatched(id, last)
	}
	if last.State == "running" {
		fmt.Fprintf(a.err, "stopped after at least %d documents: the same command resumes, and --batched %s --cancel gives up\n", last.Scanned, id)
	} else if refusal, answered := errors.AsType[*client.Error](err); !answered || refusal.Status >= http.StatusInternalServerError {
		fmt.Fprintln(a.err, "some batches may be committed: the same command resumes after them")
	}
	return err
}

func (a *app) cancelBatched(ctx context.Context, c *client.Client, id string) error {
	p, err := c.CancelBatched(ctx, id)
	if err != nil {
		return err
	}
	return a.printBatched(id, p)
}

func (a *app) printBatched(id string, p client.BatchedProgress) error {
	return a.print(p, func(w io.Writer) {
		fmt.Fprintf(w, "%s is %s: %d documents scanned, %d written, %d ignored\n", id, p.State, p.Scanned, p.WritesExecuted, p.WritesIgnored)
	})
}
