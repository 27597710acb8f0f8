package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/internal/textinput"
)

// streamCommand builds the command group `selvedge stream`. A stream is a message log like a Kafka topic, and a subscription is like a
// consumer group. All subcommands but publish call connect(true), which returns a client without a session.
func (a *app) streamCommand() *cobra.Command {
	return holding("stream", "Create streams of messages, publish to them and read them",
		"  selvedge stream create alarms\n  selvedge stream publish alarms '{\"sum\":7}'\n  selvedge stream read alarms --after earliest --limit 1\n  selvedge stream list",
		a.streamListCommand(), a.streamCreateCommand(), a.streamKeepCommand(), a.streamPublishCommand(), a.streamReadCommand(), a.streamSubscribeCommand(), a.streamSeekCommand(), a.streamDropCommand())
}

func (a *app) streamListCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "list [STREAM]",
		Short:   "List the streams of a fabric, or the subscriptions of a stream",
		Long:    "List the streams of a fabric. With the name of a stream, list its subscriptions: those of this location and the\nglobal ones, how many messages each has not acknowledged, and how many expired unacknowledged.",
		Example: "  selvedge stream list\n  selvedge stream list arrivals",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if len(args) == 1 {
				return a.listSubscriptions(cmd.Context(), c.Stream(args[0]))
			}
			list, err := c.Streams(cmd.Context())
			if err != nil {
				return fmt.Errorf("streams: %w", err)
			}
			return a.print(list, func(w io.Writer) {
				t := &table{head: []string{"STREAM", "AT", "RETENTION", "COMPACT"}}
				for _, s := range list {
					where := "all locations"
					if s.Local {
						where = "this location"
					}
					compact := "no"
					if s.Compact {
						compact = "yes"
					}
					t.add(s.Name, where, s.Retention, compact)
				}
				t.print(w)
			})
		},
	})
}

func (a *app) listSubscriptions(ctx context.Context, s client.Stream) error {
	list, unlistedSessions, err := s.ListSubscriptions(ctx)
	if err != nil {
		return fmt.Errorf("stream %s: %w", s.Name, err)
	}
	return a.print(list, func(w io.Writer) {
		t := &table{head: []string{"SUBSCRIPTION", "SCOPE", "TYPE", "CONSUMERS", "BACKLOG", "SKIPPED", "HANDLED AT"}}
		for _, item := range list {
			t.add(item.Name, cmp.Or(item.Scope, "local"), item.Type, strconv.Itoa(item.Consumers), strconv.FormatInt(item.Backlog, 10), strconv.FormatInt(item.Skipped, 10), ownersText(&item))
		}
		t.print(w)
		if unlistedSessions > 0 {
			_, _ = fmt.Fprintf(w, "MQTT sessions that are not listed: %d\n", unlistedSessions)
		}
	})
}

// ownersText fills the column HANDLED AT. A subscription that all locations share is split into partitions, s.Slices. One location, Home,
// handles each of them, and Waits says why a partition is stalled.
func ownersText(s *client.SubscriptionInfo) string {
	var out []string
	for _, item := range s.Slices {
		where := item.Home
		if item.Waits != "" {
			where += " (waits: " + item.Waits + ")"
		}
		if !slices.Contains(out, where) {
			out = append(out, where)
		}
	}
	return strings.Join(out, ", ")
}

func (a *app) streamCreateCommand() *cobra.Command {
	var d client.StreamInfo
	c := a.withClientFlags(&cobra.Command{
		Use:     "create STREAM",
		Short:   "Create a stream",
		Long:    "Create a stream at all locations of the fabric, or with --local at this one alone.",
		Example: "  selvedge stream create arrivals --retention 7d\n  selvedge stream create inbox --local\n  selvedge stream create prices --compact",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if err := c.Stream(args[0]).Create(cmd.Context(), d); err != nil {
				return fmt.Errorf("stream %s: %w", args[0], err)
			}
			return a.done(map[string]any{"created": args[0]}, "stream %s is created", args[0])
		},
	})
	addPlacementFlags(c, &d.Placement) // the flags for geo-partitioning
	c.Flags().BoolVar(&d.Local, "local", false, "keep the stream at this location alone")
	c.Flags().StringVar(&d.Retention, "retention", "", "how long messages are kept, such as 12h or 7d (default: 3d)")
	c.Flags().BoolVar(&d.Compact, "compact", false, "keep the last message of each key beyond the retention")
	return c
}

func (a *app) streamKeepCommand() *cobra.Command {
	var compact bool
	c := a.withClientFlags(&cobra.Command{
		Use:   "keep STREAM [RETENTION]",
		Short: "Change how long messages are kept",
		Long: "Change how long the messages of a stream are kept, and with --compact whether the last message of each key is kept beyond that.\n" +
			"Messages that are gone do not come back.",
		Example: "  selvedge stream keep arrivals 30d\n  selvedge stream keep arrivals --compact\n  selvedge stream keep arrivals --compact=false",
		Args:    cobra.RangeArgs(1, 2),
	})
	c.Flags().BoolVar(&compact, "compact", false, "keep the last message of each key")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		compactGiven := cmd.Flags().Changed("compact")
		if len(args) == 1 && !compactGiven {
			return usagef("nothing to change: give a retention such as 30d, or --compact")
		}
		c, err := a.connect(true)
		if err != nil {
			return err
		}
		s := c.Stream(args[0])
		if len(args) == 2 {
			err = s.Keep(cmd.Context(), args[1])
		}
		if err == nil && compactGiven {
			err = s.Compact(cmd.Context(), compact)
		}
		if err != nil {
			return fmt.Errorf("stream %s: %w", args[0], err)
		}
		result, message := map[string]any{"stream": args[0]}, args[0]
		if len(args) == 2 {
			result["retention"], message = args[1], message+" keeps messages for "+args[1]
			if compactGiven {
				message += " and"
			}
		}
		if compactGiven {
			result["compact"], message = compact, message+map[bool]string{true: " keeps the last message of each key", false: " does not keep the last message of each key"}[compact]
		}
		return a.done(result, "%s", message)
	}
	return c
}

func (a *app) streamDropCommand() *cobra.Command {
	var confirm confirmation
	return confirm.flag(a.withClientFlags(&cobra.Command{
		Use:     "drop STREAM",
		Short:   "Remove a stream with its messages and subscriptions",
		Long:    "Remove a stream with its messages and subscriptions. At a terminal it asks first; --yes skips the question.",
		Example: "  selvedge stream drop inbox --yes",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if err := confirm.ask(cmd.Context(), a, "Drop the stream "+args[0]+" with all of its messages?"); err != nil {
				return fmt.Errorf("stream %s: %w", args[0], err)
			}
			if err := c.Stream(args[0]).Drop(cmd.Context()); err != nil {
				return fmt.Errorf("stream %s: %w", args[0], err)
			}
			return a.done(map[string]any{"dropped": args[0]}, "stream %s is dropped", args[0])
		},
	}))
}

func (a *app) streamPublishCommand() *cobra.Command {
	var key string
	c := a.withClientFlags(&cobra.Command{
		Use:   "publish STREAM [MESSAGE...]",
		Short: "Publish messages to a stream",
		Long: "Publish messages to a stream. Without a message, each line of the standard input is one. A message that is JSON is kept as\n" +
			"JSON, any other as text. Lines are sent in batches of up to 1,000, and a batch waits 200 ms for more lines.\n" +
			"An interrupt publishes the complete lines that were read, and then ends the command.",
		Example: "  selvedge stream publish arrivals '{\"sum\":7}'\n  selvedge stream publish arrivals --key kim first second",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(false)
			if err != nil {
				return err
			}
			s, n := c.Stream(args[0]), 0
			publish := func(ctx context.Context, lines []string) error {
				list := make([]client.StreamMessage, len(lines))
				for i, line := range lines {
					if list[i].Key = key; json.Valid([]byte(line)) {
						var err error
						if list[i].Value, err = textinput.Strict(fmt.Sprintf("message %d", n+i+1), []byte(line)); err != nil {
							return fmt.Errorf("stream %s, after %d messages: %w", s.Name, n, err)
						}
					} else {
						list[i].Payload = []byte(line)
					}
				}
				if len(list) == 0 {
					return nil
				}
				_, err := s.Publish(ctx, list...)
				if err != nil {
					return fmt.Errorf("stream %s, after %d messages: %w", s.Name, n, err)
				}
				n += len(list)
				return nil
			}
			if len(args) > 1 {
				err = publish(cmd.Context(), args[1:])
			} else {
				err = forEachLineBatch(cmd.Context(), cmd.InOrStdin(), publish)
			}
			if errors.Is(err, errInterrupted) {
				return fmt.Errorf("stream %s, after %d messages: %w", s.Name, n, err)
			}
			if err != nil {
				return err
			}
			return a.done(map[string]any{"published": n}, "%d published to %s", n, s.Name)
		},
	})
	c.Flags().StringVar(&key, "key", "", "key of the messages; those of a key stay in order")
	return c
}

func (a *app) streamReadCommand() *cobra.Command {
	var after string
	var limit int
	c := a.withClientFlags(&cobra.Command{
		Use:   "read STREAM",
		Short: "Read a stream",
		Long: "Read a stream, a line for each message, until it is interrupted or --limit is reached. This leaves subscriptions as they\n" +
			"are. With --output json each message is one object in a line, with its id, which --after takes.",
		Example: "  selvedge stream read arrivals --after earliest --limit 1\n  selvedge stream read arrivals",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit < 0 {
				return usagef("--limit %d: want zero or more", limit)
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			a.noteOmittedRegions(cmd.Context(), c, args[0], false)
			if err := a.readStream(cmd.Context(), c.Stream(args[0]), after, limit); err != nil {
				return fmt.Errorf("stream %s: %w", args[0], err)
			}
			return nil
		},
	})
	c.Flags().StringVar(&after, "after", client.FromLatest, positionUsage("begin"))
	c.Flags().IntVar(&limit, "limit", 0, "stop after this many messages; 0 for no limit")
	return c
}

func positionUsage(verb string) string {
	return "where to " + verb + ": earliest, latest, latest-10 for the last ten messages, a time, or the id of a message"
}

func (a *app) streamSubscribeCommand() *cobra.Command {
	var d client.SubscriptionInfo
	var after string
	var global bool
	c := a.withClientFlags(&cobra.Command{
		Use:   "subscribe STREAM SUBSCRIPTION",
		Short: "Create a subscription, which remembers what consumers have handled",
		Long: "Create a subscription of a stream at this location, or change one that has no consumers. It delivers the messages that come\n" +
			"after it was created, or those after a position. An existing one keeps its position; `selvedge stream seek` moves it. With --global\n" +
			"all locations share the subscription, and each message is handled once.",
		Example: "  selvedge stream subscribe arrivals mail --type shared --attempts 5\n  selvedge stream subscribe arrivals audit --after earliest\n" +
			"  selvedge stream subscribe arrivals billing --type shared --global",
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if d.Name = args[1]; global {
				d.Scope = client.ScopeGlobal
			}
			all, err := c.Stream(args[0]).Subscriptions(cmd.Context())
			wasPrivate := slices.ContainsFunc(all, func(s client.SubscriptionInfo) bool { return s.Name == d.Name && s.Private })
			if wasPrivate && !d.Private && cmd.Flags().Changed("private") {
				err = errors.New(`it is private, and this command cannot open it: send {"private": false} with PUT /streams/STREAM/subscriptions/NAME`)
			}
			if d.NotPrivate = !d.Private && cmd.Flags().Changed("private"); err == nil {
				err = c.Stream(args[0]).Subscribe(cmd.Context(), mergeUnsetFlags(d, all, cmd.Flags().Changed), after)
			}
			if err != nil {
				return fmt.Errorf("subscription %s of %s: %w", args[1], args[0], err)
			}
			if byDefault, _ := hasDefault(cmd.Context(), c, edition.PrivateSubscriptions); !byDefault && !wasPrivate && !cmd.Flags().Changed("private") {
				fmt.Fprintln(a.err, "warning: other readers of the stream can take the messages of a subscription that is not private: add --private, or --private=false to confirm that")
			}
			return a.done(map[string]any{"subscribed": args[1]}, "%s is subscribed to %s", args[1], args[0])
		},
	})
	c.Flags().StringVar(&d.Type, "type", "exclusive", "how consumers share the messages: exclusive, failover, shared or key-shared")
	c.Flags().IntVar(&d.Attempts, "attempts", 0, "deliveries before a message goes to the dead-letter stream; 0 for any number")
	c.Flags().BoolVar(&d.Private, "private", false, "let only its creator and administrators of the stream consume; the default of edition 2, unless --private=false is given")
	c.Flags().BoolVar(&global, "global", false, "share the subscription between all locations")
	c.Flags().StringVar(&after, "after", "", positionUsage("begin a new one"))
	return c
}

// mergeUnsetFlags completes a declaration from the existing subscription of that name, if any. Settings without a flag keep
// their values.
func mergeUnsetFlags(d client.SubscriptionInfo, all []client.SubscriptionInfo, isSet func(name string) bool) client.SubscriptionInfo {
	for i := range all {
		existing := &all[i]
		if existing.Name != d.Name {
			continue
		}
		d.AckTimeout, d.RetryDelay = existing.AckTimeout, existing.RetryDelay
		if !isSet("type") {
			d.Type = existing.Type
		}
		if !isSet("attempts") {
			d.Attempts = existing.Attempts
		}
		if d.Attempts > 0 {
			d.DeadLetter = existing.DeadLetter
		}
	}
	return d
}

func (a *app) streamSeekCommand() *cobra.Command {
	var after string
	var dryRun bool
	c := a.withClientFlags(&cobra.Command{
		Use:   "seek STREAM SUBSCRIPTION",
		Short: "Move a subscription, to receive messages again or to skip them",
		Long: "Move a subscription of this location to a position in its stream: back to deliver messages again, or forward to skip them. Its\n" +
			"consumers are disconnected and can connect again. --dry-run only prints how many messages would be delivered.",
		Example: "  selvedge stream seek arrivals mail --after 2026-01-31T12:00:00Z --dry-run\n  selvedge stream seek arrivals mail --after earliest",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if after == "" {
				return usagef("--after is missing: want earliest, latest, a time, or the id of a message")
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			s, err := c.Stream(args[0]).Seek(cmd.Context(), args[1], after, dryRun)
			if err != nil {
				return fmt.Errorf("subscription %s of %s: %w", args[1], args[0], err)
			}
			format := "messages to deliver to %s: %d"
			if dryRun {
				format = "messages that would be delivered to %s: %d"
			}
			return a.done(map[string]any{"backlog": s.Backlog, "moved": !dryRun}, format, args[1], s.Backlog)
		},
	})
	c.Flags().StringVar(&after, "after", "", positionUsage("go on"))
	c.Flags().BoolVar(&dryRun, "dry-run", false, "change nothing")
	return c
}

func (a *app) readStream(ctx context.Context, s client.Stream, after string, limit int) error {
	for n := 0; limit == 0 || n < limit; {
		pageSize := 100
		if limit > 0 {
			pageSize = min(pageSize, limit-n)
		}
		list, next, err := s.Read(ctx, after, pageSize, 30*time.Second)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		for i := range list {
			if err := a.printMessage(&list[i]); err != nil {
				return err
			}
		}
		after, n = next, n+len(list)
	}
	return nil
}

// printMessage prints one message. plain and a.data keep its control characters from reaching a terminal.
func (a *app) printMessage(m *client.StreamMessage) error {
	if a.flags.output == outputTable {
		content := string(m.Value)
		if m.Value == nil {
			content = string(m.Payload)
		}
		_, err := fmt.Fprintln(a.out, m.PublishedAt+"  "+plain([]string{oneLine(content)})[0])
		return err
	}
	text, err := json.Marshal(m)
	if err != nil {
		return fmt.Errorf("message %s: %w", m.ID, err)
	}
	if a.flags.output == outputYAML {
		fmt.Fprintln(a.out, "---")
		return a.printJSON(text)
	}
	_, err = fmt.Fprintf(a.data(), "%s\n", text)
	return err
}
