package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
)

// dateNowCall matches calls of DATE_NOW, the only function whose value changes with time.
var dateNowCall = regexp.MustCompile(`(?i)\bDATE_NOW\s*\(`)

// watchQuery prints the result of a query whenever it changes. On a terminal
// each result replaces the previous one; elsewhere it is appended.
func (a *app) watchQuery(ctx context.Context, c *client.Client, q client.Query, f *queryFlags) error {
	refreshInterval := f.every
	if refreshInterval == 0 && dateNowCall.MatchString(q.Text) {
		refreshInterval = time.Second
	}
	live := c.Live(q, refreshInterval)
	defer func() { _ = live.Close() }()
	for inPlace := progress.IsTerminal(a.out); ; {
		rows, err := live.Next(ctx)
		if errors.Is(err, context.Canceled) {
			return nil
		}
		if err != nil {
			return err
		}
		var b bytes.Buffer
		if err := a.printLiveResult(ctx, &b, rows, q.Text, f); err != nil {
			return err
		}
		if !inPlace && a.flags.output != outputLines {
			b.WriteByte('\n')
		}
		if inPlace {
			if _, err := a.out.Write([]byte("\x1b[H\x1b[J")); err != nil { // move the cursor to the top left, and clear the screen
				return err
			}
		}
		if _, err := a.data().Write(b.Bytes()); err != nil {
			return err
		}
	}
}

// printLiveResult prints one result of a live query. An interrupt does not cut it short.
func (a *app) printLiveResult(ctx context.Context, out io.Writer, rows []json.RawMessage, query string, f *queryFlags) error {
	w, release := a.rowWriter(context.WithoutCancel(ctx), out, query, f)
	defer release()
	for _, row := range rows {
		if err := w.row(row); err != nil {
			return err
		}
	}
	return w.end()
}
