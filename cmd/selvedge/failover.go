package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

func (a *app) fabricFailoverCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:   "failover FABRIC [DURATION|off]",
		Short: "Show or set after how long a fabric evicts a silent location",
		Long: "Show the failover of a fabric and its regions: the deputies, who is away, and what blocks an eviction. With a duration from 30s\n" +
			"to 1h, the fabric evicts a location that is silent for so long. That needs three locations. Requests that rely on a constraint\n" +
			"then wait for a deputy, which is another location, and fail at a location that is cut off.",
		Example: "  selvedge fabric failover shop 1m\n  selvedge fabric failover shop\n  selvedge fabric failover shop off",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 {
				return a.setFailover(cmd.Context(), args[0], args[1])
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			scopes, err := c.InFabric(args[0]).Failover(cmd.Context())
			if err != nil {
				return fmt.Errorf("fabric %s: %w", args[0], err)
			}
			return a.print(scopes, func(w io.Writer) { writeFailover(w, args[0], scopes) })
		},
	})
}

func (a *app) setFailover(ctx context.Context, fabric, setting string) error {
	after, err := time.ParseDuration(setting)
	if setting != "off" && (err != nil || after < 30*time.Second || after > time.Hour) {
		return usagef("failover %q: want a duration from 30s to 1h, or off", setting)
	}
	c, err := a.connect(true)
	if err != nil {
		return err
	}
	warnings, err := c.InFabric(fabric).SetFailover(ctx, after)
	if err != nil {
		return fmt.Errorf("fabric %s: %w", fabric, err)
	}
	for _, warning := range plain(warnings) {
		fmt.Fprintln(a.err, "warning:", warning)
	}
	return a.print(map[string]any{"name": fabric, "afterMs": after.Milliseconds()}, func(w io.Writer) {
		fmt.Fprintf(w, "the failover of fabric %s is set to %s; selvedge fabric failover %s shows when that is in force\n", fabric, setting, fabric)
		if after > 0 {
			fmt.Fprintln(w, "strong documents, unique values, bounded counters, bids and seals then wait for a round trip to another location,\nand fail at a location that is cut off")
		}
	})
}

func (a *app) locationVotersCommand() *cobra.Command {
	var none bool
	c := a.withClientFlags(&cobra.Command{
		Use:   "voters [LOCATION...]",
		Short: "Show or name the locations with which anchors fail over",
		Long: "Show the voters of the planet, or name three or five. In a fabric with failover, a deputy then replaces a silent anchor.\n" +
			"No request waits for the voters, but automatic evictions, departures and changes of the failover need a majority of them.\n" +
			"Choose locations that do not fail together. A fabric changes its voters only while all its members are up.",
		Example: "  selvedge location voters fra syd tok\n  selvedge location voters\n  selvedge location voters --none",
		RunE: func(cmd *cobra.Command, args []string) error {
			names := strings.FieldsFunc(strings.Join(args, ","), func(r rune) bool { return r == ',' })
			if none && len(names) > 0 || len(names) != 0 && len(names) != 3 && len(names) != 5 {
				return usagef("want three or five locations, or --none alone")
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if none || len(names) > 0 {
				if err := c.SetVoters(cmd.Context(), names...); err != nil {
					return fmt.Errorf("voters: %w", err)
				}
			}
			voters, err := c.Voters(cmd.Context())
			if err != nil {
				return fmt.Errorf("voters: %w", err)
			}
			return a.print(voters, func(w io.Writer) { writeVoters(w, voters) })
		},
	})
	c.Flags().BoolVar(&none, "none", false, "have no voters: only an operator then replaces an anchor")
	return c
}

func writeVoters(w io.Writer, voters []client.Voter) {
	if len(voters) == 0 {
		fmt.Fprintln(w, "no voters: only an operator replaces a lost anchor")
		return
	}
	t := &table{head: []string{"VOTER", "STATE"}}
	for _, v := range voters {
		t.add(v.Name, v.State)
	}
	t.print(w)
	fmt.Fprintln(w, "selvedge fabric failover FABRIC shows whether a fabric uses them yet")
}

// failoverText is the state and the setting in a few words.
func failoverText(s *client.FailoverSummary) string {
	text := s.State
	if s.AfterMs > 0 {
		text += ", after " + strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace((time.Duration(s.AfterMs) * time.Millisecond).String())
	}
	if s.Reason != "" {
		text += ": " + s.Reason
	}
	return plain([]string{text})[0]
}

func writeFailover(w io.Writer, fabric string, scopes []client.Failover) {
	for i, s := range scopes {
		title := "fabric " + fabric
		if s.Region != "" {
			title = "region " + s.Region
		}
		if i > 0 && len(s.Members)+len(scopes[i-1].Members) > 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintf(w, "%s: %s\n", title, failoverText(&s.FailoverSummary))
		if len(s.Members) == 0 {
			continue
		}
		fmt.Fprintf(w, "anchor %s, voters %s, seen from %s\n", s.Anchor, cmp.Or(strings.Join(s.Voters, " "), "none"), s.SeenFrom)
		t := &table{head: []string{"LOCATION", "DEPUTIES", "STATE"}}
		for _, m := range s.Members {
			state := m.State
			if m.SilentMs > 0 {
				state += " for " + (time.Duration(m.SilentMs) * time.Millisecond).Round(time.Second).String()
			}
			if !m.RejoinAt.IsZero() {
				state += ", may return at " + m.RejoinAt.Format(time.RFC3339)
			}
			t.add(m.Name, cmp.Or(strings.Join(m.Deputies, ", "), "-"), state)
		}
		t.print(w)
		writeBlocked(w, &s.FailoverSummary)
	}
}

// writeFailoverSummary writes the lines of `selvedge status`. s is nil while failover is off.
func writeFailoverSummary(w io.Writer, s *client.FailoverSummary) {
	if s == nil {
		return
	}
	fmt.Fprint(w, "\nfailover: ", failoverText(s))
	if len(s.Absent) > 0 {
		fmt.Fprint(w, "; absent: ", namesOrCount(s.Absent))
	}
	fmt.Fprintln(w)
	writeBlocked(w, s)
}

func writeBlocked(w io.Writer, s *client.FailoverSummary) {
	if s.Blocked != "" {
		fmt.Fprintln(w, "blocked:", plain([]string{s.Blocked})[0])
	}
}
