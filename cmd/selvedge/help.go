package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
)

// helpCommand is cobra's own, but that it fails where there is nothing to tell of.
func (a *app) helpCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "help [COMMAND or TOPIC]",
		Short:   "Show the help of a command or topic",
		Example: "  selvedge help link cut\n  selvedge help contexts",
		RunE: func(cmd *cobra.Command, args []string) error {
			about, rest, err := cmd.Root().Find(args)
			if err != nil || len(rest) > 0 {
				return advise(usagef("there is no command and no topic %q%s", strings.Join(args, " "), suggestion(about, args[len(args)-1])),
					"selvedge --help lists them")
			}
			return about.Help()
		},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, _ string) (names []string, _ cobra.ShellCompDirective) {
			if about, rest, err := cmd.Root().Find(args); err == nil && len(rest) == 0 {
				for _, below := range about.Commands() {
					names = append(names, cobra.CompletionWithDesc(below.Name(), below.Short))
				}
			}
			return names, cobra.ShellCompDirectiveNoFileComp
		},
	}
	a.asUsage(c)
	return a.withOutput(c)
}

// topics are what `selvedge help` tells besides commands.
func topics() []*cobra.Command {
	return []*cobra.Command{
		{Use: "exit-codes", Short: "Exit codes", Long: exitCodesTopic},
		{Use: "environment", Short: "Environment variables", Long: environmentTopic},
		{Use: "contexts", Short: "Names for addresses and credentials", Long: contextsTopic},
		{Use: "output", Short: "Output formats of results and errors", Long: outputTopic},
	}
}

const exitCodesTopic = `Exit codes:

  0  success, or an interrupt of a command that runs until stopped (dev, serve, status --watch, changes, top)
  1  failure: the location refused, a file could not be read, or a guarantee was broken
  2  usage error: an unknown command or flag, or an invalid value
  3  the location could not be reached

With --output json an error is one JSON object on the standard error, with the code in exitCode.`

const environmentTopic = `Variables that commands read:

  SELVEDGE_URL        address of the location
  SELVEDGE_API_KEY    API key, TENANT.KEYID.SECRET
  SELVEDGE_USER       user, instead of an API key
  SELVEDGE_PASSWORD   password of the user
  SELVEDGE_CA         PEM file with the server's CA certificate
  SELVEDGE_FABRIC     database
  SELVEDGE_CONTEXT    name of the context (selvedge help contexts)
  NO_COLOR            when it is not empty, top uses no colours
  XDG_CONFIG_HOME     folder with selvedge/contexts.json; without it ~/.config
  XDG_STATE_HOME      folder with the history of the query shell; without it ~/.local/state

Flags override --context, which overrides variables, which override the current context. serve reads further
variables, one for each key of its configuration: docs/reference/configuration.md lists them.`

const contextsTopic = `A context is a name for a planet, or for one of its locations: an address, a fabric, and credentials.

  selvedge context add prod --url https://fra.example.org:8400 --fabric shop < key.txt
  selvedge context use prod        make prod the default
  selvedge status --context home   use home for one command

Order of precedence, highest first:

  1. the flags --url, --api-key, --user, --password, --ca, --fabric
  2. the context that --context names
  3. the variables SELVEDGE_URL, SELVEDGE_API_KEY, SELVEDGE_USER, SELVEDGE_PASSWORD, SELVEDGE_CA, SELVEDGE_FABRIC
  4. the context that SELVEDGE_CONTEXT names, or else the one in use

Each setting comes from the first source that has it, and all credentials from one source. The current context is ignored
if 1 or 3 gives an address, so its credentials go only to its own planet. --context with --url sends them to that URL.

Contexts are kept in $XDG_CONFIG_HOME/selvedge/contexts.json or ~/.config/selvedge/contexts.json, readable only by you (0600).
Secrets are stored unencrypted; they are read from the terminal or the standard input, never from the command line.`

const outputTopic = `--output (-o) sets the format of a command's result:

  table   for people; the default. Its layout may change
  json    one JSON document, indented; what scripts should read. Members may be added, never changed
  yaml    the same as YAML

query and worker run give rows, also as jsonl (one row a line) and csv. The members of a row are served in one order,
whatever the query says; columns of a table and of CSV appear in the order in which the query's RETURN {...} names them,
and by name where it names none. --columns chooses them.

dev, serve, sim, bench, export, generate and completion have their own formats; for them --output applies only to errors.

Results go to the standard output, everything else to the standard error. An error is a line of text there, followed by
what to do; with json or jsonl it is one object in a line, with yaml one document:

  {"error":true,"exitCode":1,"message":"...","status":404,"errorNum":1203,"code":"collection-not-found","next":"..."}

Colours are used by top alone, at a terminal, and not where NO_COLOR is set. Progress is a bar at a terminal and a line
every few seconds elsewhere; --quiet leaves it out.`

// manCommand writes pages for man.
func (a *app) manCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "man DIR",
		Short:   "Write a manual page for each command",
		Long:    "Write a manual page for each command into a folder, which is created if it is missing.",
		Example: "  selvedge man ./man1\n  selvedge man ./share/man/man1 --output json",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			folder := args[0]
			if err := os.MkdirAll(folder, 0o755); err != nil {
				return fmt.Errorf("man: %w", err)
			}
			for _, c := range all(cmd.Root()) {
				c.DisableAutoGenTag = true
			}
			header := &doc.GenManHeader{Section: "1", Source: "selvedge " + ownVersion().Version, Manual: "Selvedge"}
			if err := doc.GenManTree(cmd.Root(), header, folder); err != nil {
				return fmt.Errorf("man: %w", err)
			}
			pages, err := filepath.Glob(filepath.Join(folder, "selvedge*.1"))
			if err != nil {
				return fmt.Errorf("man: %w", err)
			}
			return a.print(map[string]any{"folder": folder, "pages": len(pages)}, func(w io.Writer) {
				fmt.Fprintf(w, "%d pages in %s; man %s shows the first\n", len(pages), folder, filepath.Join(folder, "selvedge.1"))
			})
		},
	}
}
