package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

var errNotConfirmed = errors.New("not confirmed, nothing is removed")

// confirmation asks before a command drops something, unless --yes is given.
type confirmation struct{ yes bool }

func (f *confirmation) flag(c *cobra.Command) *cobra.Command {
	c.Flags().BoolVar(&f.yes, "yes", false, "do not ask for confirmation")
	return c
}

// ask returns an error unless the user agrees. Without a terminal, as in scripts, it does not ask.
func (f *confirmation) ask(ctx context.Context, a *app, question string) error {
	if f.yes || !isTerminal(a.in) || !isTerminal(a.err) {
		return nil
	}
	fmt.Fprintf(a.err, "%s [y/N] ", plain([]string{question})[0]) // plain makes the text safe to print on a terminal
	answer := make(chan string, 1)
	go func() { // a read from a terminal does not end with the context
		line, _ := bufio.NewReader(io.LimitReader(a.in, maxSecret)).ReadString('\n')
		answer <- line
	}()
	select {
	case <-ctx.Done():
		fmt.Fprintln(a.err)
		return ctx.Err()
	case line := <-answer:
		switch strings.ToLower(strings.TrimSpace(line)) {
		case "y", "yes":
			return nil
		}
		return errNotConfirmed
	}
}

func isTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}
