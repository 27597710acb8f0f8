package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

// pipelineCommand builds the command group `selvedge pipeline`. A pipeline is a streaming SQL job, and its program is the SQL text. In the
// output, "faults" counts dead letters (events that could not be handled), and "waits" says why a pipeline is stalled.
//
// The subcommands call connect(true), which returns a client without a session.
func (a *app) pipelineCommand() *cobra.Command {
	return holding("pipeline", "Deploy programs that turn streams into streams and collections",
		"  selvedge pipeline deploy averages.sql\n  selvedge pipeline list\n  selvedge pipeline show averages",
		a.pipelineListCommand(), a.pipelineDeployCommand(), a.pipelineShowCommand(), a.pipelineMoveCommand(), faultCommands{a, true}.command(), a.pipelineDropCommand())
}

func (a *app) pipelineListCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "list",
		Short:   "List the pipelines of a fabric",
		Example: "  selvedge pipeline list",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			list, err := c.Pipelines(cmd.Context())
			if err != nil {
				return fmt.Errorf("pipelines: %w", err)
			}
			return a.print(list, func(w io.Writer) {
				t := &table{head: []string{"PIPELINE", "READS", "WRITES", "EVENTS", "ROWS", "LATE", "FAULTS", "BACKLOG", "WAITS"}}
				for i := range list {
					p := &list[i]
					t.add(p.Name, p.Reads, strings.Join(p.Writes, ", "), formatInt64(p.Events), formatInt64(p.Rows), formatInt64(p.Late), formatInt64(p.Faults), formatInt64(p.Backlog), p.Waits)
				}
				t.print(w)
			})
		},
	})
}

func formatInt64(n int64) string { return strconv.FormatInt(n, 10) }

func (a *app) pipelineDeployCommand() *cobra.Command {
	var name, messages string
	var locations []string
	var confirm confirmation
	c := confirm.flag(a.withClientFlags(&cobra.Command{
		Use:   "deploy FILE",
		Short: "Deploy a program",
		Long: "Deploy a new pipeline, or replace the program of one. Its name is that of the file without the extension, unless --name is given.\n" +
			"Streams and collections that the program names are created if they do not exist. FILE can be - for the standard input.\n" +
			"Queries that the program does not change keep their windows and totals. If others would be reset, the command asks at a terminal;\n" +
			"--yes skips the question.\n" +
			"With --try nothing is deployed or written: the command prints the output of the program for a message.",
		Example: "  selvedge pipeline deploy averages.sql\n  selvedge pipeline deploy - --name hot < averages.sql\n  selvedge pipeline deploy averages.sql --try '{\"machine\":\"press\",\"temperature\":95}'",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			text, err := a.readProgram(args[0])
			if err != nil {
				return err
			}
			if name == "" && args[0] == "-" {
				return usagef("the pipeline needs a name: --name NAME")
			}
			if name == "" {
				name = strings.TrimSuffix(filepath.Base(args[0]), filepath.Ext(args[0]))
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if cmd.Flags().Changed("try") {
				return a.tryPipeline(cmd.Context(), c, name, string(text), messages)
			}
			p, err := a.deployPipeline(cmd.Context(), c, &confirm, name, string(text), locations)
			if err != nil {
				return fmt.Errorf("pipeline %s: %w", name, err)
			}
			return a.print(p, func(w io.Writer) {
				reads := ""
				if p.Reads != "" { // a program that only runs on a schedule reads no stream
					reads = "reads " + p.Reads + " and "
				}
				fmt.Fprintf(w, "pipeline %s is deployed: it %swrites %s\n", p.Name, reads, strings.Join(p.Writes, ", "))
				if len(p.Created) > 0 {
					fmt.Fprintf(w, "created: %s\n", strings.Join(p.Created, ", "))
				}
				printPipelineWarnings(w, &p)
			})
		},
	}))
	c.Flags().StringVar(&name, "name", "", "the name of the pipeline")
	c.Flags().StringSliceVar(&locations, "locations", nil, "locations where it runs (default: its current ones, or all for a new pipeline)")
	c.Flags().StringVar(&messages, "try", "", "dry-run the program on this message or array of messages")
	return c
}

// readProgram reads a program from a file, or with - from the standard input.
func (a *app) readProgram(file string) (string, error) {
	text, err := a.readText(file, maxDocument)
	if err != nil {
		return "", fmt.Errorf("program: %w", err)
	}
	return string(text), nil
}

func (a *app) pipelineShowCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "show PIPELINE",
		Short:   "Show a pipeline: its program, locations and progress",
		Example: "  selvedge pipeline show averages",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			p, err := c.Pipeline(cmd.Context(), args[0])
			if err != nil {
				return fmt.Errorf("pipeline %s: %w", args[0], err)
			}
			return a.print(p, func(w io.Writer) { showPipeline(w, &p) })
		},
	})
}

// showPipeline prints a pipeline's program and progress. Each of p.Slices is a partition of the input, and its Home is the location that
// processes it.
func showPipeline(w io.Writer, p *client.Pipeline) {
	fmt.Fprintf(w, "%s\n\n", strings.TrimSpace(p.Text))
	fmt.Fprintf(w, "%d events gave %d rows. %d events came late, %d faults are in %s.\n", p.Events, p.Rows, p.Late, max(p.Faults, p.FaultMessages), p.FaultsTo)
	if p.Late > 0 {
		fmt.Fprintln(w, "An event is late when its window ends before the watermark. One with a newer time, or without a time, makes older ones late: @App:lateness allows more disorder.")
	}
	printPipelineWarnings(w, p)
	if p.Regional { // the input is geo-partitioned, and each part (region) is processed separately
		fmt.Fprintln(w, "It runs in each region of its input.")
	} else {
		fmt.Fprintf(w, "It runs at %s.\n", locationsText(p.Locations))
	}
	if p.StateLost {
		fmt.Fprintln(w, "Some of its windows and totals were reset, because they were local to a location that is gone.")
	}
	if p.Missed > 0 {
		fmt.Fprintf(w, "Messages that expired before it handled them: %d. To outlast longer stalls, raise the retention of its inputs.\n", p.Missed)
	}
	if p.Waits != "" {
		fmt.Fprintf(w, "It waits: %s\n", p.Waits)
	}
	if len(p.Slices) == 0 {
		return
	}
	t := &table{head: []string{"EVENTS OF", "HANDLED AT", "BACKLOG", "WATERMARK", "WAITS"}}
	for _, s := range p.Slices {
		watermark := ""
		if s.Watermark != 0 {
			watermark = time.UnixMilli(s.Watermark).UTC().Format("2006-01-02T15:04:05.000Z")
		}
		t.add(s.Name, s.Home, formatInt64(s.Backlog), watermark, s.Waits)
	}
	fmt.Fprintln(w)
	t.print(w)
}

// deployPipeline deploys a program. It asks for confirmation if that resets windows or aggregates.
func (a *app) deployPipeline(ctx context.Context, c *client.Client, confirm *confirmation, name, text string, locations []string) (client.Pipeline, error) {
	o := client.PipelineOptions{Locations: locations, Restart: new(bool)}
	p, err := c.DeployPipelineWith(ctx, name, text, o)
	var serverErr *client.Error
	if !errors.As(err, &serverErr) || serverErr.Code != "pipeline-restarts" {
		return p, err
	}
	if err := confirm.ask(ctx, a, serverErr.Message+". Deploy it?"); err != nil {
		return p, err
	}
	*o.Restart = true
	return c.DeployPipelineWith(ctx, name, text, o)
}

// printPipelineWarnings prints the warnings of a deployment or a status.
func printPipelineWarnings(w io.Writer, p *client.Pipeline) {
	for _, warning := range p.Warnings {
		fmt.Fprintln(w, "note: "+warning)
	}
}

func (a *app) pipelineMoveCommand() *cobra.Command {
	var all bool
	c := a.withClientFlags(&cobra.Command{
		Use:   "move PIPELINE LOCATION...",
		Short: "Choose at which locations a pipeline runs",
		Long: "Restrict a pipeline to some locations of its fabric. Its state moves with it, and nothing is lost or counted twice.\n" +
			"Messages that are published at other locations are handled at the nearest of these. With --all it runs everywhere again.",
		Example: "  selvedge pipeline move averages fra syd\n  selvedge pipeline move averages --all",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if all == (len(args) > 1) {
				return usagef("name the locations where it runs, or write --all")
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			p, err := c.MovePipeline(cmd.Context(), args[0], args[1:]...)
			if err != nil {
				return fmt.Errorf("pipeline %s: %w", args[0], err)
			}
			return a.print(p, func(w io.Writer) {
				fmt.Fprintf(w, "pipeline %s runs at %s\n", p.Name, locationsText(p.Locations))
				printPipelineWarnings(w, &p)
			})
		},
	})
	c.Flags().BoolVar(&all, "all", false, "let it run at all locations of the fabric")
	return c
}

func locationsText(locations []string) string {
	if len(locations) == 0 {
		return "all locations of the fabric"
	}
	return strings.Join(locations, ", ")
}

func (a *app) pipelineDropCommand() *cobra.Command {
	var confirm confirmation
	return confirm.flag(a.withClientFlags(&cobra.Command{
		Use:     "drop PIPELINE",
		Short:   "Remove a pipeline, and keep its output",
		Long:    "Remove a pipeline. Its output stays; the content of its open windows is lost. At a terminal it asks first; --yes skips the question.",
		Example: "  selvedge pipeline drop averages --yes",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if err := confirm.ask(cmd.Context(), a, "Drop the pipeline "+args[0]+"?"); err != nil {
				return fmt.Errorf("pipeline %s: %w", args[0], err)
			}
			if err := c.DropPipeline(cmd.Context(), args[0]); err != nil {
				return fmt.Errorf("pipeline %s: %w", args[0], err)
			}
			return a.done(map[string]any{"dropped": args[0]}, "pipeline %s is dropped", args[0])
		},
	}))
}
