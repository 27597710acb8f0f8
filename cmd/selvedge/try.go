package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/selvedge-db/selvedge/client"
)

// tryFunction dry-runs a function for an event, and prints its log, the writes that it would make and its result.
func (a *app) tryFunction(ctx context.Context, c *client.Client, f client.Deployment, event string) error {
	if event == "" {
		return usagef("--try is empty: give an event in JSON, such as {}")
	}
	if !json.Valid([]byte(event)) {
		return usagef("the event of --try is not JSON: %s", short(event, 60))
	}
	t, err := c.TryFunction(ctx, f, json.RawMessage(event))
	if err != nil {
		return fmt.Errorf("function %s: %w", f.Name, err)
	}
	err = a.print(t, func(w io.Writer) {
		for _, l := range t.Logs {
			fmt.Fprintf(w, "%-5s %s\n", l.Level, strings.Join(plain(strings.Split(l.Text, "\n")), "\n    "))
		}
		if t.Error == "" {
			for _, item := range t.Writes {
				fmt.Fprintf(w, "would %s %s\n", item.Method, bytes.Join(toByteSlices(item.Arguments), []byte(" ")))
			}
			result, _ := json.Marshal(t.Result) // it was JSON
			fmt.Fprintf(w, "result %s\n", result)
		}
	})
	if err == nil && t.Error != "" {
		err = fmt.Errorf("function %s: %s", f.Name, plain([]string{t.Error})[0])
	}
	return err
}

func toByteSlices(list []json.RawMessage) [][]byte {
	out := make([][]byte, len(list))
	for i, item := range list {
		out[i] = item
	}
	return out
}

// tryPipeline prints a program's output for a message or an array of messages, and deploys nothing.
func (a *app) tryPipeline(ctx context.Context, c *client.Client, name, text, input string) error {
	if input == "" {
		return usagef("--try is empty: give a message in JSON, or an array of messages")
	}
	messages := []json.RawMessage{json.RawMessage(input)}
	if !json.Valid(messages[0]) {
		return usagef("the message of --try is not JSON: %s", short(input, 60))
	}
	if strings.HasPrefix(strings.TrimSpace(input), "[") {
		if err := json.Unmarshal([]byte(input), &messages); err != nil {
			return usagef("the messages of --try: %w", err)
		}
	}
	t, err := c.TryPipeline(ctx, text, messages)
	if err != nil {
		return fmt.Errorf("pipeline %s: %w", name, err)
	}
	return a.print(t, func(w io.Writer) {
		for _, r := range t.Rows {
			fmt.Fprintf(w, "%s %s\n", r.Into, r.Value)
		}
		for _, f := range t.Faults {
			fmt.Fprintf(w, "fault: %s\n", plain([]string{f.Error})[0])
		}
		if len(t.Rows)+len(t.Faults) == 0 {
			fmt.Fprintln(w, "the program produces no rows")
		}
		for _, warning := range t.Warnings {
			fmt.Fprintln(w, "note: "+plain([]string{warning})[0])
		}
	})
}
