package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/bundle"
)

// functionCommand builds the command group `selvedge fn`, which manages server-side functions.
func (a *app) functionCommand() *cobra.Command {
	c := holding("fn", "Deploy functions in JavaScript or TypeScript that run beside the data, and call them",
		"  selvedge fn init greet\n  selvedge fn deploy greet.js\n  selvedge fn call greet '{\"name\":\"Ada\"}'\n  selvedge fn logs greet",
		a.functionListCommand(), a.functionInitCommand(), a.functionDevCommand(), a.functionDeployCommand(), a.functionWebhookCommand(), a.functionShowCommand(), a.functionCallCommand(), a.functionLogsCommand(),
		faultCommands{a, false}.command(), a.functionRollbackCommand(), a.functionDropCommand(), a.secretCommand())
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
	return showCommand(a, "function", (*client.Client).Deployment, writeFunction, &cobra.Command{
		Use:     "show FUNCTION",
		Short:   "Show the code of a function and its versions",
		Example: "  selvedge fn show greet",
	})
}

// writeFunction prints a function's code and versions. plain replaces control characters, so that they cannot reach the terminal.
func writeFunction(w io.Writer, f client.Deployment) {
	if f.Language == "wasm" {
		fmt.Fprintln(w, "// a module in WebAssembly")
	} else if f.SourceMap != "" && len(f.Sources) > 0 {
		for _, file := range f.Sources {
			fmt.Fprintln(w, strings.Join(plain(append([]string{"// " + file.Path}, strings.Split(strings.TrimRight(file.Text, "\n"), "\n")...)), "\n"))
		}
	} else {
		fmt.Fprintln(w, strings.Join(plain(strings.Split(strings.TrimRight(f.Code, "\n"), "\n")), "\n"))
	}
	for _, v := range f.Versions {
		suffix := ""
		if v.Version == f.Version {
			suffix = ", in use"
		}
		fmt.Fprintf(w, "// %s of %s by %s%s\n", v.Version, v.Deployed, plain([]string{v.User})[0], suffix)
	}
}

// functionFlags hold the triggers and permissions of a function.
type functionFlags struct {
	name, stream, schedule string
	roles, hosts, secrets  []string
	attempts               int
	public, dropBacklog    bool
	isGiven                func(flag string) bool
	strict, action         bool // an action is a function that may wait for HTTP calls and run several transactions
	runAs, scheduleIn      string
	ticketRoles            []string              // the roles for which the function may issue tickets (short-lived tokens)
	limits                 client.FunctionLimits // its field Streams limits the concurrent calls
}

func (o *functionFlags) bind(c *cobra.Command) *cobra.Command {
	f := c.Flags()
	o.isGiven = f.Changed
	f.StringVar(&o.name, "name", "", "name of the function (default: the file's name)")
	f.StringVar(&o.stream, "stream", "", "call the function for each message of this stream")
	f.StringVar(&o.schedule, "schedule", "", "call the function on a schedule: 'every 10m', '@daily', or five fields as in cron; in UTC unless 'CRON_TZ=ZONE' comes first")
	f.StringVar(&o.scheduleIn, "schedule-in", "", "'once', or 'regions' to run the schedule in each region and shard (default: 'once', or 'auto' in edition 1)")
	f.IntVar(&o.attempts, "attempts", 0, "with --stream or --schedule, the number of attempts per call before its event goes to the stream FUNCTION-faults; 0 for 5")
	f.StringArrayVar(&o.hosts, "host", nil, "let the function send requests to this host, as in api.example.org or localhost:8080; can be repeated")
	f.BoolVar(&o.public, "public", false, "let the function answer requests without credentials, as browsers and webhooks send them")
	f.StringArrayVar(&o.secrets, "secret", nil, "let the function read this secret (see selvedge fn secret set); can be repeated")
	f.StringArrayVar(&o.roles, "role", nil, "run the function with this role; can be repeated")
	f.BoolVar(&o.strict, "strict", false, "fail a call on an unhandled promise rejection or an unsupported locale option, instead of logging it; the default of edition 2, unless --strict=false is given")
	f.BoolVar(&o.action, "action", false, "deploy an action, which may await fetch and run several transactions")
	f.StringVar(&o.runAs, "run-as", "", "'caller' runs the function with the permissions of its caller")
	f.StringArrayVar(&o.ticketRoles, "ticket-role", nil, "let the function issue tickets with this role; can be repeated")
	f.IntVar(&o.limits.RequestsPerSecond, "requests-per-second", 0, "with --public, the requests that each location accepts per second; 0 for no limit")
	f.IntVar(&o.limits.QueryMillisPerSecond, "query-millis-per-second", 0, "with --public, the milliseconds of compute time that its calls may use per second at each location; 0 for no limit")
	f.IntVar(&o.limits.Streams, "concurrent-calls", 0, "with --public, the calls that may run at once at each location; 0 for no limit")
	return withDropBacklogFlag(c, &o.dropBacklog)
}

// buildDeployment builds a deployment from a file and its imports. inputs are the files that it has read.
func (o *functionFlags) buildDeployment(file string) (f client.Deployment, inputs []string, err error) {
	code, err := bundle.Function(filepath.Dir(file), filepath.Base(file))
	if unreadable := (*fs.PathError)(nil); errors.As(err, &unreadable) {
		unreadable.Path = file
		return f, nil, usagef("code of the function: %w", err)
	} else if err != nil {
		return f, nil, fmt.Errorf("code of the function: %w", err)
	}
	name := cmp.Or(o.name, strings.TrimSuffix(filepath.Base(file), filepath.Ext(file)))
	return client.Deployment{Name: name, Code: code.Code, Language: code.Language, SourceMap: code.SourceMap, Stream: o.stream, Schedule: o.schedule, Hosts: o.hosts, Secrets: o.secrets,
		Roles: o.roles, Public: o.public, Attempts: o.attempts, Strict: o.strict, NotStrict: !o.strict && o.isGiven != nil && o.isGiven("strict"), Action: o.action, RunAs: o.runAs, ScheduleIn: o.scheduleIn, Tickets: o.ticketRoles, Limits: o.limits}, code.Inputs, nil
}

func (a *app) functionDeployCommand() *cobra.Command {
	var o functionFlags
	var event string
	c := o.bind(a.withClientFlags(&cobra.Command{
		Use:   "deploy FILE",
		Short: "Deploy a function",
		Long: "Deploy a function: a file in JavaScript (.js) or TypeScript (.ts) that exports a function, or a program in WebAssembly (.wasm). From then on calls use this version, at every location of\n" +
			"the fabric as soon as it arrives. With --stream it also handles the messages of a stream, with --schedule it runs by itself.\n" +
			"The files and npm packages that it imports are bundled with it.\n" +
			"A version has only the settings that its own command names: without --stream or --schedule the function loses the trigger of the version\n" +
			"before, and never handles the events that it misses meanwhile. The command lists what is removed; fn rollback brings it back.\n" +
			"It refuses to remove a trigger that has unhandled messages, unless --drop-backlog is given.\n" +
			"With --try nothing is deployed or written: the function runs for an event, and the command prints what it does.",
		Example: "  selvedge fn deploy greet.js\n  selvedge fn deploy greet.js --name arrived --stream arrivals --role write\n  selvedge fn deploy greet.js --name nightly --schedule '30 3 * * *'\n  selvedge fn deploy greet.js --try '{\"name\":\"Ada\"}'",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			f, _, err := o.buildDeployment(args[0])
			if err != nil {
				return err
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if cmd.Flags().Changed("try") {
				return a.tryFunction(cmd.Context(), c, f, event)
			}
			deployed, err := a.deployFunction(cmd.Context(), c, f, o.dropBacklog)
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], err)
			}
			result := map[string]any{"function": deployed.Name, "version": deployed.Version}
			if deployed.Path == "" {
				return a.done(result, "%s is deployed, version %s", deployed.Name, deployed.Version)
			}
			result["url"] = c.URL() + deployed.Path
			return a.done(result, "%s is deployed, version %s, and answers at %s", deployed.Name, deployed.Version, result["url"])
		},
	}))
	c.Flags().StringVar(&event, "try", "", "dry-run the function with this JSON event")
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
			answer := json.RawMessage("null")
			if err := c.CallFunction(cmd.Context(), args[0], event, &answer); err != nil {
				return functionError(args[0], err)
			}
			var result any
			if err := unmarshalExact(answer, &result); err != nil {
				return functionError(args[0], err)
			}
			return a.print(result, func(w io.Writer) {
				text, _ := json.MarshalIndent(result, "", "  ") // cannot fail: result was decoded from JSON
				fmt.Fprintln(w, string(text))
			})
		},
	})
}

// unmarshalExact decodes JSON with numbers as json.Number, because float64 rounds integers above 2^53.
func unmarshalExact(text []byte, out any) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	return decoder.Decode(out)
}

func (a *app) functionLogsCommand() *cobra.Command {
	var follow bool
	var limit int
	c := a.withClientFlags(&cobra.Command{
		Use:     "logs FUNCTION",
		Short:   "Show what a function has logged, and its errors",
		Long:    "Show what a function has logged at the location at --url since its start, and its errors.",
		Example: "  selvedge fn logs greet --limit 10\n  selvedge fn logs greet --follow",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if a.flags.output == outputTable {
				fmt.Fprintf(a.err, "note: this is the log at %s only; --url chooses another location\n", c.URL())
			}
			a.noteOmittedRegions(cmd.Context(), c, "", true)
			return a.tailFunctionLogs(cmd.Context(), c, args[0], limit, follow, 0)
		},
	})
	c.Flags().BoolVarP(&follow, "follow", "f", false, "keep printing new lines until interrupted")
	c.Flags().IntVar(&limit, "limit", 100, "maximum number of lines, counted from the newest")
	return c
}

// logsPollTimeout is the timeout of one long poll for log lines.
const logsPollTimeout = 20 * time.Second

// tailFunctionLogs prints the log lines of a function whose numbers are greater than after.
func (a *app) tailFunctionLogs(ctx context.Context, c *client.Client, name string, limit int, follow bool, after uint64) error {
	for wait := time.Duration(0); ; wait = logsPollTimeout {
		lines, err := c.FunctionLogs(ctx, name, after, limit, wait)
		if follow && ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return functionError(name, err)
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
	return withDropBacklogFlag(a.withClientFlags(&cobra.Command{
		Use:     "rollback FUNCTION [VERSION]",
		Short:   "Roll a function back to an earlier version",
		Long:    "Roll a function back to an earlier version: the named one, or by default the previous one.",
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
					return functionError(args[0], err)
				}
			}
			restored, err := c.RollBackFunctionWith(cmd.Context(), args[0], version, client.RollBackOptions{DropBacklog: dropBacklog})
			if err != nil {
				return functionError(args[0], err)
			}
			return a.done(map[string]any{"function": restored.Name, "version": restored.Version}, "%s uses version %s, deployed at %s", restored.Name, restored.Version, restored.Deployed)
		},
	}), &dropBacklog)
}

func (a *app) functionDropCommand() *cobra.Command {
	var confirm confirmation
	return confirm.flag(a.withClientFlags(&cobra.Command{
		Use:     "drop FUNCTION",
		Short:   "Remove a function with its versions",
		Long:    "Remove a function with its versions. At a terminal it asks first; --yes skips the question.",
		Example: "  selvedge fn drop greet --yes",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if err := confirm.ask(cmd.Context(), a, "Drop the function "+args[0]+" with all of its versions?"); err != nil {
				return fmt.Errorf("function %s: %w", args[0], err)
			}
			if err := c.DropFunction(cmd.Context(), args[0]); err != nil {
				return functionError(args[0], err)
			}
			return a.done(map[string]any{"dropped": args[0]}, "function %s is dropped", args[0])
		},
	}))
}

func (a *app) functionDevCommand() *cobra.Command {
	var o functionFlags
	return o.bind(a.withClientFlags(&cobra.Command{
		Use:   "dev FILE",
		Short: "Deploy a function whenever its file changes, and show its log",
		Long: "Deploy a function, and again whenever its file or an import is saved, until it is interrupted. What the function logs is printed. A version\n" +
			"that cannot be loaded is reported and not used. As with fn deploy, the function has only the trigger and settings that this command names.",
		Example: "  selvedge fn dev greet.js",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			return a.deployOnChange(cmd.Context(), c, &o, args[0])
		},
	}))
}

// watchInterval is the time between two polls of a file.
const watchInterval = 200 * time.Millisecond

// deployOnChange deploys a file whenever its content or that of an import changes.
func (a *app) deployOnChange(ctx context.Context, c *client.Client, o *functionFlags, file string) error {
	watch := functionWatch{flags: o, file: file}
	f, _, err := o.buildDeployment(file)
	if err != nil {
		return err
	}
	tailing := false
	tailErr := make(chan error, 1)
	for last := (client.Deployment{}); ; {
		if f.Code != last.Code || f.SourceMap != last.SourceMap {
			last = f
			deployed, err := a.deployFunction(ctx, c, f, o.dropBacklog)
			switch serverErr := (*client.Error)(nil); {
			case errors.As(err, &serverErr):
				fmt.Fprintf(a.err, "%s: %v\n", file, err)
			case err != nil && ctx.Err() == nil:
				return err
			case err == nil:
				fmt.Fprintf(a.err, "%s is deployed, version %s\n", deployed.Name, deployed.Version)
				if !tailing {
					tailing = true
					go func() { tailErr <- a.tailFunctionLogs(ctx, c, f.Name, 1, true, 0) }()
				}
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case err := <-tailErr:
			return err
		case <-time.After(watchInterval):
		}
		if next, changed := watch.poll(a.err); changed {
			f = next
		}
	}
}
