package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/textinput"
)

func (a *app) pipelineCommand() *cobra.Command {
	return holding("pipeline", "Deploy programs that turn streams into streams and collections",
		"  selvedge pipeline deploy averages.sql\n  selvedge pipeline list\n  selvedge pipeline show averages",
		a.pipelineListCommand(), a.pipelineDeployCommand(), a.pipelineShowCommand(), a.pipelineMoveCommand(), a.pipelineDropCommand())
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
					t.add(p.Name, p.Reads, strings.Join(p.Writes, ", "), number(p.Events), number(p.Rows), number(p.Late), number(p.Faults), number(p.Backlog), p.Waits)
				}
				t.print(w)
			})
		},
	})
}

func number(n int64) string { return strconv.FormatInt(n, 10) }

func (a *app) pipelineDeployCommand() *cobra.Command {
	var name, messages string
	var places []string
	var sure confirmation
	c := sure.flag(a.withClientFlags(&cobra.Command{
		Use:   "deploy FILE",
		Short: "Deploy a program",
		Long: "Deploy a program, or give a pipeline another one. It has the name of the file without its ending, unless --name gives another one.\n" +
			"Streams and collections that the program names are made if they do not exist. FILE can be - for the standard input.\n" +
			"Queries that the program does not change keep their windows and totals. Where others begin again, the command asks at a terminal;\n" +
			"--yes does without.\n" +
			"With --try nothing is deployed or written: the command prints what the program makes of a message.",
		Example: "  selvedge pipeline deploy averages.sql\n  selvedge pipeline deploy - --name hot < averages.sql\n  selvedge pipeline deploy averages.sql --try '{\"machine\":\"press\",\"temperature\":95}'",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			text, err := a.programText(args[0])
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
			if messages != "" {
				return a.tryPipeline(cmd.Context(), c, name, string(text), messages)
			}
			p, err := a.deployPipeline(cmd.Context(), c, &sure, name, string(text), places)
			if err != nil {
				return fmt.Errorf("pipeline %s: %w", name, err)
			}
			return a.print(p, func(w io.Writer) {
				reads := ""
				if p.Reads != "" { // a program can have triggers alone
					reads = "reads " + p.Reads + " and "
				}
				fmt.Fprintf(w, "pipeline %s is deployed: it %swrites %s\n", p.Name, reads, strings.Join(p.Writes, ", "))
				if len(p.Created) > 0 {
					fmt.Fprintf(w, "created: %s\n", strings.Join(p.Created, ", "))
				}
				warnOf(w, &p)
			})
		},
	}))
	c.Flags().StringVar(&name, "name", "", "the name of the pipeline")
	c.Flags().StringSliceVar(&places, "locations", nil, "names of the locations where it runs; without it those that it has, of a new one all")
	c.Flags().StringVar(&messages, "try", "", "print what the program makes of this message, or of an array of messages, and write nothing")
	return c
}

// programText reads a program from a file, or with - from the standard input.
func (a *app) programText(file string) (string, error) {
	in := a.in
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return "", fmt.Errorf("program: %w", err)
		}
		defer func() { _ = f.Close() }() // it was only read
		in = f
	}
	text, err := io.ReadAll(io.LimitReader(in, maxDocument))
	if err != nil {
		return "", fmt.Errorf("program: %w", err)
	}
	return string(textinput.UTF8(text)), nil
}

func (a *app) pipelineShowCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "show PIPELINE",
		Short:   "Show a pipeline: its program, where it works and how far it is",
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

func showPipeline(w io.Writer, p *client.Pipeline) {
	fmt.Fprintf(w, "%s\n\n", strings.TrimSpace(p.Text))
	fmt.Fprintf(w, "%d events gave %d rows. %d events came late, %d faults are in %s.\n", p.Events, p.Rows, p.Late, max(p.Faults, p.FaultMessages), p.FaultsTo)
	if p.Late > 0 {
		fmt.Fprintln(w, "An event is late when its window ends before the watermark. One with a newer time, or without a time, makes older ones late: @App:lateness allows more disorder.")
	}
	fmt.Fprintf(w, "It runs at %s.\n", placesText(p.Locations))
	if p.Waits != "" {
		fmt.Fprintf(w, "It waits: %s\n", p.Waits)
	}
	if len(p.Slices) == 0 {
		return
	}
	t := &table{head: []string{"EVENTS OF", "HANDLED AT", "BACKLOG", "WATERMARK", "WAITS"}}
	for _, s := range p.Slices {
		mark := ""
		if s.Watermark != 0 {
			mark = time.UnixMilli(s.Watermark).UTC().Format("2006-01-02T15:04:05.000Z")
		}
		t.add(s.Name, s.Home, number(s.Backlog), mark, s.Waits)
	}
	fmt.Fprintln(w)
	t.print(w)
}

// deployPipeline deploys a program. If it drops windows or totals of the one before, the person at the terminal is asked.
func (a *app) deployPipeline(ctx context.Context, c *client.Client, sure *confirmation, name, text string, places []string) (client.Pipeline, error) {
	o := client.PipelineOptions{Locations: places, Restart: new(bool)}
	p, err := c.DeployPipelineWith(ctx, name, text, o)
	var refused *client.Error
	if !errors.As(err, &refused) || refused.Code != "pipeline-restarts" {
		return p, err
	}
	if err := sure.ask(ctx, a, refused.Message+". Deploy it?"); err != nil {
		return p, err
	}
	*o.Restart = true
	return c.DeployPipelineWith(ctx, name, text, o)
}

// warnOf prints what a change means that its author may not expect.
func warnOf(w io.Writer, p *client.Pipeline) {
	for _, warning := range p.Warnings {
		fmt.Fprintln(w, "note: "+warning)
	}
}

func (a *app) pipelineMoveCommand() *cobra.Command {
	var all bool
	c := a.withClientFlags(&cobra.Command{
		Use:   "move PIPELINE LOCATION...",
		Short: "Choose at which locations a pipeline runs",
		Long: "Let a pipeline run at some locations of its fabric alone. What it has come to moves with it, and nothing is lost or counted twice.\n" +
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
				fmt.Fprintf(w, "pipeline %s runs at %s\n", p.Name, placesText(p.Locations))
				warnOf(w, &p)
			})
		},
	})
	c.Flags().BoolVar(&all, "all", false, "let it run at all locations of the fabric")
	return c
}

func placesText(locations []string) string {
	if len(locations) == 0 {
		return "all locations of the fabric"
	}
	return strings.Join(locations, ", ")
}

func (a *app) pipelineDropCommand() *cobra.Command {
	var sure confirmation
	return sure.flag(a.withClientFlags(&cobra.Command{
		Use:     "drop PIPELINE",
		Short:   "Remove a pipeline; what it has written stays",
		Long:    "Remove a pipeline. What it has written stays; what its open windows hold is lost. At a terminal it asks first; --yes does without.",
		Example: "  selvedge pipeline drop averages --yes",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if err := sure.ask(cmd.Context(), a, "Drop the pipeline "+args[0]+"?"); err != nil {
				return fmt.Errorf("pipeline %s: %w", args[0], err)
			}
			if err := c.DropPipeline(cmd.Context(), args[0]); err != nil {
				return fmt.Errorf("pipeline %s: %w", args[0], err)
			}
			return a.done(map[string]any{"dropped": args[0]}, "pipeline %s is dropped", args[0])
		},
	}))
}
