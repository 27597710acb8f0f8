package main

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// secretCommand builds the command group `selvedge fn secret`.
func (a *app) secretCommand() *cobra.Command {
	c := holding("secret", "Manage secrets, which only functions can read",
		"  selvedge fn secret set mail-key < key.txt\n  selvedge fn deploy greet.js --secret mail-key",
		a.secretListCommand(), a.secretSetCommand(), a.secretRemoveCommand())
	c.Long = "Set secrets of a fabric, such as keys of other services. Functions that were deployed with --secret NAME read them. Nothing shows their values."
	return c
}

func (a *app) secretListCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "list",
		Short:   "List the secrets, without their values",
		Example: "  selvedge fn secret list",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			list, err := c.Secrets(cmd.Context())
			if err != nil {
				return fmt.Errorf("secrets: %w", err)
			}
			return a.print(list, func(w io.Writer) {
				t := &table{head: []string{"SECRET", "CHANGED", "BY"}}
				for _, s := range list {
					t.add(s.Name, s.Changed, s.User)
				}
				t.print(w)
			})
		},
	})
}

func (a *app) secretSetCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:   "set SECRET",
		Short: "Create or replace a secret",
		Long: "Create or replace a secret. At a terminal the value is asked for; otherwise it is all of the standard input, without\n" +
			"the trailing newline. Functions read it from their next call on.",
		Example: "  selvedge fn secret set mail-key < key.txt",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			text, err := a.readSecretValue("value of " + args[0])
			if err != nil {
				return err
			}
			if err := c.SetSecret(cmd.Context(), args[0], text); err != nil {
				return fmt.Errorf("secret %s: %w", args[0], err)
			}
			return a.done(map[string]any{"secret": args[0]}, "secret %s is set", args[0])
		},
	})
}

// readSecretValue reads a secret that may have several lines, such as a certificate.
func (a *app) readSecretValue(prompt string) (string, error) {
	if in, ok := a.in.(*os.File); ok && term.IsTerminal(int(in.Fd())) {
		return a.secret(prompt) // prompts without echo
	}
	const maxBytes = 1 << 20 // the server enforces the real limit
	text, err := a.readText("-", maxBytes)
	if err != nil {
		return "", fmt.Errorf("%s: %w", prompt, err)
	}
	return strings.TrimSuffix(strings.TrimSuffix(string(text), "\n"), "\r"), nil
}

func (a *app) secretRemoveCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "remove SECRET",
		Short:   "Remove a secret",
		Example: "  selvedge fn secret remove mail-key",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if err := c.DropSecret(cmd.Context(), args[0]); err != nil {
				return fmt.Errorf("secret %s: %w", args[0], err)
			}
			return a.done(map[string]any{"removed": args[0]}, "secret %s is removed", args[0])
		},
	})
}
