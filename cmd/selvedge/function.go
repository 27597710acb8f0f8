package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

func (a *app) functionCommand() *cobra.Command {
	c := holding("fn", "Deploy functions in JavaScript or TypeScript that run beside the data, and call them",
		"  selvedge fn init greet\n  selvedge fn deploy greet.js\n  selvedge fn call greet '{\"name\":\"Ada\"}'\n  selvedge fn logs greet",
		a.functionListCommand(), a.functionInitCommand(), a.functionDevCommand(), a.functionDeployCommand(), a.functionWebhookCommand(), a.functionShowCommand(), a.functionCallCommand(), a.functionLogsCommand(),
		a.functionRollbackCommand(), a.functionDropCommand(), a.secretCommand())
	c.Long = "Deploy functions in JavaScript or TypeScript, and call them. A function runs at the location that receives the call, on the data of that\nlocation, in one transaction."
	c.SuggestFor = []string{"function", "functions"}
	return c
}

func (a *app) functionListCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "list",
		Short:   "List the functions of a fabric",
		Example: "  selvedge fn list",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			list, err := c.Deployments(cmd.Context())
			if err != nil {
				return fmt.Errorf("functions: %w", err)
			}
			return a.print(list, func(w io.Writer) {
				t := &table{head: []string{"FUNCTION", "VERSION", "DEPLOYED", "BY", "STREAM"}}
				for _, f := range list {
					t.add(f.Name, f.Version, f.Deployed, f.User, f.Stream)
				}
				t.print(w)
			})
		},
	})
}

func (a *app) functionShowCommand() *cobra.Command {
	return showing(a, "function", (*client.Client).Deployment, writeFunction, &cobra.Command{
		Use:     "show FUNCTION",
		Short:   "Show the code of a function and its versions",
		Example: "  selvedge fn show greet",
	})
}

func writeFunction(w io.Writer, f client.Deployment) {
	if f.Language == "wasm" {
		fmt.Fprintln(w, "// a module in WebAssembly")
	} else {
		fmt.Fprintln(w, strings.Join(plain(strings.Split(strings.TrimRight(f.Code, "\n"), "\n")), "\n"))
	}
	for _, v := range f.Versions {
		mark := ""
		if v.Version == f.Version {
			mark = ", in use"
		}
		fmt.Fprintf(w, "// %s of %s by %s%s\n", v.Version, v.Deployed, plain([]string{v.User})[0], mark)
	}
}

// functionFlags say what a function is for.
type functionFlags struct {
	name, stream, schedule string
	roles, hosts, secrets  []string
	attempts               int
	public, dropBacklog    bool
}

func (o *functionFlags) add(c *cobra.Command) *cobra.Command {
	f := c.Flags()
	f.StringVar(&o.name, "name", "", "name of the function; without it that of the file")
	f.StringVar(&o.stream, "stream", "", "call the function for each message of this stream")
	f.StringVar(&o.schedule, "schedule", "", "call the function again and again: 'every 10m', or five fields as in cron, in UTC")
	f.IntVar(&o.attempts, "attempts", 0, "with --stream or --schedule, how often a call is tried before its event goes to the stream FUNCTION-faults; 0 for 5")
	f.StringArrayVar(&o.hosts, "host", nil, "let the function send requests to this host, as in api.example.org or localhost:8080; can be repeated")
	f.BoolVar(&o.public, "public", false, "let the function answer requests without credentials, as browsers and webhooks send them")
	f.StringArrayVar(&o.secrets, "secret", nil, "let the function read this secret, which selvedge fn secret set has set; can be repeated")
	f.StringArrayVar(&o.roles, "role", nil, "let the function do what this role may, and no more; can be repeated")
	return dropBacklogFlag(c, &o.dropBacklog)
}

// read makes a function of a file.
func (o *functionFlags) read(file string) (client.Deployment, error) {
	code, err := os.ReadFile(file)
	if err != nil {
		return client.Deployment{}, usagef("code of the function: %w", err)
	}
	name, end := o.name, filepath.Ext(file)
	if name == "" {
		name = strings.TrimSuffix(filepath.Base(file), end)
	}
	language := ""
	switch end {
	case ".ts", ".mts":
		language = "ts"
	case ".wasm":
		language, code = "wasm", []byte(base64.StdEncoding.EncodeToString(code))
	}
	return client.Deployment{Name: name, Code: string(code), Language: language, Stream: o.stream, Schedule: o.schedule, Hosts: o.hosts, Secrets: o.secrets, Roles: o.roles, Public: o.public, Attempts: o.attempts}, nil
}

func (a *app) functionDeployCommand() *cobra.Command {
	var o functionFlags
	var event string
	c := o.add(a.withClientFlags(&cobra.Command{
		Use:   "deploy FILE",
		Short: "Deploy a function",
		Long: "Deploy a function: a file in JavaScript (.js) or TypeScript (.ts) that exports a function, or a program in WebAssembly (.wasm). From then on calls use this version, at every location of\n" +
			"the fabric as soon as it is there. With --stream it also handles the messages of a stream, with --schedule it runs by itself.\n" +
			"A version has only the settings that its own command names: without --stream or --schedule the function loses the trigger of the version\n" +
			"before, and does not handle the events in between later. The command lists what is removed; fn rollback brings it back.\n" +
			"It refuses to remove a trigger that has unhandled messages, unless --drop-backlog is given.\n" +
			"With --try nothing is deployed or written: the function runs for an event, and the command prints what it does.",
		Example: "  selvedge fn deploy greet.js\n  selvedge fn deploy greet.js --name arrived --stream arrivals --role write\n  selvedge fn deploy greet.js --name nightly --schedule '30 3 * * *'\n  selvedge fn deploy greet.js --try '{\"name\":\"Ada\"}'",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			f, err := o.read(args[0])
			if err != nil {
				return err
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if event != "" {
				return a.tryFunction(cmd.Context(), c, f, event)
			}
			made, err := a.deployFunction(cmd.Context(), c, f, o.dropBacklog)
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], err)
			}
			result := map[string]any{"function": made.Name, "version": made.Version}
			if made.Path == "" {
				return a.done(result, "%s is deployed, version %s", made.Name, made.Version)
			}
			result["url"] = c.URL() + made.Path
			return a.done(result, "%s is deployed, version %s, and answers at %s", made.Name, made.Version, result["url"])
		},
	}))
	c.Flags().StringVar(&event, "try", "", "run the function for this event, which is JSON, and write nothing")
	return c
}

func (a *app) functionCallCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "call FUNCTION [EVENT]",
		Short:   "Call a function and print its result",
		Long:    "Call a function with an event, which is JSON, and print its result.",
		Example: "  selvedge fn call greet\n  selvedge fn call greet '{\"name\":\"Ada\"}'",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			event := json.RawMessage("{}")
			if len(args) > 1 {
				if event = json.RawMessage(args[1]); !json.Valid(event) {
					return usagef("the event is not JSON: %s", short(args[1], 60))
				}
			}
			c, err := a.connect(false)
			if err != nil {
				return err
			}
			var result any
			if err := c.CallFunction(cmd.Context(), args[0], event, &result); err != nil {
				return functionFailure(args[0], err)
			}
			return a.print(result, func(w io.Writer) {
				text, _ := json.MarshalIndent(result, "", "  ") // it was JSON
				fmt.Fprintln(w, string(text))
			})
		},
	})
}

func (a *app) functionLogsCommand() *cobra.Command {
	var follow bool
	var limit int
	c := a.withClientFlags(&cobra.Command{
		Use:     "logs FUNCTION",
		Short:   "Show what a function has logged, and its errors",
		Long:    "Show what a function has logged at the location at --url since that has started, and its errors.",
		Example: "  selvedge fn logs greet --limit 10\n  selvedge fn logs greet --follow",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			return a.tail(cmd.Context(), c, args[0], limit, follow, 0)
		},
	})
	c.Flags().BoolVarP(&follow, "follow", "f", false, "go on until it is interrupted")
	c.Flags().IntVar(&limit, "limit", 100, "show the last lines, so many at most")
	return c
}

// logsWait is how long a request for log lines waits.
const logsWait = 20 * time.Second

// tail prints the log of a function.
func (a *app) tail(ctx context.Context, c *client.Client, name string, limit int, follow bool, after uint64) error {
	for wait := time.Duration(0); ; wait = logsWait {
		lines, err := c.FunctionLogs(ctx, name, after, limit, wait)
		if follow && ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return functionFailure(name, err)
		}
		if len(lines) > 0 {
			after = lines[len(lines)-1].Number
		}
		if !follow || len(lines) > 0 {
			err = a.print(lines, func(w io.Writer) {
				for _, l := range lines {
					fmt.Fprintf(w, "%s %-5s %s\n", l.At, l.Level, strings.Join(plain(strings.Split(l.Text, "\n")), "\n    "))
				}
			})
		}
		if err != nil || !follow {
			return err
		}
	}
}

func (a *app) functionRollbackCommand() *cobra.Command {
	var dropBacklog bool
	return dropBacklogFlag(a.withClientFlags(&cobra.Command{
		Use:     "rollback FUNCTION [VERSION]",
		Short:   "Use an earlier version of a function again",
		Long:    "Use an earlier version of a function again: the one before the present one, or that which is named.",
		Example: "  selvedge fn rollback greet",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			version := strings.Join(args[1:], "")
			if !dropBacklog {
				if err := checkRollback(cmd.Context(), c, args[0], version); err != nil {
					return functionFailure(args[0], err)
				}
			}
			now, err := c.RollBackFunction(cmd.Context(), args[0], version)
			if err != nil {
				return functionFailure(args[0], err)
			}
			return a.done(map[string]any{"function": now.Name, "version": now.Version}, "%s uses version %s of %s", now.Name, now.Version, now.Deployed)
		},
	}), &dropBacklog)
}

func (a *app) functionDropCommand() *cobra.Command {
	var sure confirmation
	return sure.flag(a.withClientFlags(&cobra.Command{
		Use:     "drop FUNCTION",
		Short:   "Remove a function with its versions",
		Long:    "Remove a function with its versions. At a terminal it asks first; --yes does without.",
		Example: "  selvedge fn drop greet --yes",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if err := sure.ask(cmd.Context(), a, "Drop the function "+args[0]+" with all of its versions?"); err != nil {
				return fmt.Errorf("function %s: %w", args[0], err)
			}
			if err := c.DropFunction(cmd.Context(), args[0]); err != nil {
				return functionFailure(args[0], err)
			}
			return a.done(map[string]any{"dropped": args[0]}, "function %s is dropped", args[0])
		},
	}))
}

func (a *app) functionDevCommand() *cobra.Command {
	var o functionFlags
	return o.add(a.withClientFlags(&cobra.Command{
		Use:   "dev FILE",
		Short: "Deploy a function whenever its file changes, and show its log",
		Long: "Deploy a function, and again whenever its file is saved, until it is interrupted. What the function logs is printed. A version\n" +
			"that cannot be loaded is reported and not used. As with fn deploy, the function has only the trigger and settings that this command names.",
		Example: "  selvedge fn dev greet.js",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			return a.develop(cmd.Context(), c, &o, args[0])
		},
	}))
}

// savedEvery is the time between two looks at a file.
const savedEvery = 200 * time.Millisecond

// develop deploys a file whenever its content changes.
func (a *app) develop(ctx context.Context, c *client.Client, o *functionFlags, file string) error {
	f, err := o.read(file)
	if err != nil {
		return err
	}
	logging := false
	tailed := make(chan error, 1)
	for before := ""; ; {
		if f.Code != before {
			before = f.Code
			made, err := a.deployFunction(ctx, c, f, o.dropBacklog)
			switch refused := (*client.Error)(nil); {
			case errors.As(err, &refused):
				fmt.Fprintf(a.err, "%s: %v\n", file, err)
			case err != nil && ctx.Err() == nil:
				return err
			case err == nil:
				fmt.Fprintf(a.err, "%s is deployed, version %s\n", made.Name, made.Version)
				if !logging {
					logging = true
					go func() { tailed <- a.tail(ctx, c, f.Name, 1, true, 0) }()
				}
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case err := <-tailed:
			return err
		case <-time.After(savedEvery):
		}
		if next, err := o.read(file); err == nil { // an editor may be about to replace it
			f = next
		}
	}
}
