package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/api/audit"
	"github.com/selvedge-db/selvedge/client"
)

func (a *app) auditCommand() *cobra.Command {
	var q client.AuditQuery
	var follow bool
	c := a.withClientFlags(&cobra.Command{
		Use:   "audit",
		Short: "Show who changed permissions and structure, and who was refused",
		Long: "Show the newest entries of the tenant's audit log, the newest last: changes of users, keys, roles, fabrics, collections,\n" +
			"members and links, sign-ins, and refused requests. It needs root, or an administrator of the fabric _system. With\n" +
			"--follow it prints new entries until it is interrupted. With --output json each entry is one object in a line.",
		Example: "  selvedge audit\n  selvedge audit --since 24h --operation createUser --output json\n  selvedge audit --by root --limit 20",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if q.Limit < 1 {
				return usagef("--limit %d: want one or more", q.Limit)
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if err := a.audit(cmd.Context(), c.InFabric(client.SystemFabric), q, follow); err != nil {
				return fmt.Errorf("audit: %w", err)
			}
			return nil
		},
	})
	c.Flags().StringVar(&q.Since, "since", "", "only from this time on: 2026-01-31T12:00:00Z, or a duration before now such as 24h")
	c.Flags().StringVar(&q.Until, "until", "", "only before this time")
	c.Flags().StringVar(&q.User, "by", "", "only this user's actions and refused requests")
	c.Flags().StringVar(&q.Operation, "operation", "", "only this operation, by its id in docs/reference/operations.md")
	c.Flags().IntVar(&q.Limit, "limit", 100, "number of entries, counted from the newest")
	c.Flags().BoolVar(&follow, "follow", false, "keep printing new entries")
	return c
}

// audit prints entries. With follow it opens the change feed first, so that it misses none. The server folds repetitions of an
// event into one entry with a count, so an entry is printed again when its count has grown.
func (a *app) audit(ctx context.Context, c *client.Client, q client.AuditQuery, follow bool) error {
	now := time.Now().UnixMilli()
	since, _ := audit.ParseBound("since", q.Since, now) // the server reports an invalid bound
	until, _ := audit.ParseBound("until", q.Until, now)
	feed := c.Changes(client.FeedConfig{Collection: client.AuditCollection})
	defer func() { _ = feed.Close() }()
	if follow {
		if err := feed.Open(ctx); err != nil {
			return err
		}
	}
	list, err := c.Audit(ctx, q)
	if err != nil {
		return err
	}
	shown := map[string]int64{}
	for i := range list {
		shown[list[i].Key] = list[i].Count
		if err := a.printAuditEntry(&list[i]); err != nil {
			return err
		}
	}
	if len(list) == 0 && !follow && a.flags.output == outputTable {
		fmt.Fprintln(a.out, "no entries")
	}
	for follow {
		m, err := feed.Next(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		for _, ch := range m.Changes {
			var e client.AuditEntry
			if ch.Type != "write" || len(ch.Document) == 0 {
				continue
			}
			if err := json.Unmarshal(ch.Document, &e); err != nil {
				return fmt.Errorf("entry %s: %w", ch.Key, err)
			}
			// Keys begin with the entry's time, and ParseBound has converted the bounds to key prefixes.
			if e.Key < since || until != "" && e.Key >= until {
				continue // the feed stays open: earlier entries may still arrive from other locations
			}
			count, known := shown[e.Key]
			if known && count == e.Count || q.User != "" && q.User != e.User || q.Operation != "" && q.Operation != e.Operation {
				continue
			}
			if err := a.printAuditEntry(&e); err != nil {
				return err
			}
		}
	}
	return nil
}

// printAuditEntry prints one entry in the chosen output format.
func (a *app) printAuditEntry(e *client.AuditEntry) error {
	if a.flags.output != outputTable {
		text, err := json.Marshal(e)
		if err != nil {
			return fmt.Errorf("entry %s: %w", e.Key, err)
		}
		if a.flags.output == outputYAML {
			fmt.Fprintln(a.out, "---")
			return a.printJSON(text)
		}
		_, err = fmt.Fprintf(a.data(), "%s\n", text)
		return err
	}
	_, err := io.WriteString(a.out, strings.Join(plain([]string{formatAuditEntry(e)}), "")+"\n") // plain makes the text safe for a terminal
	return err
}

// formatAuditEntry formats the actor, action, target and address of an entry.
func formatAuditEntry(e *client.AuditEntry) string {
	actor := e.User
	if actor == "" {
		actor = "somebody"
	}
	if e.APIKey != "" {
		actor += " (key " + e.APIKey + ")"
	}
	// Subject is the person or device that the caller's token or certificate names. A ticket is a short-lived token with limited
	// permissions.
	if e.Subject != "" {
		actor += " (" + e.Subject + ")"
	} else if e.Ticket {
		actor += " (ticket)"
	}
	line := fmt.Sprintf("%s  %-8s %-7s  %s  %s", e.Time, e.Location, e.Outcome, actor, e.Operation)
	for _, part := range []string{e.Collection, e.Name} {
		if part != "" {
			line += " " + part
		}
	}
	if e.Fabric != "" && e.Fabric != client.SystemFabric {
		line += " in " + e.Fabric
	}
	if e.Of != "" {
		line += " of the tenant " + e.Of
	}
	if e.Outcome == "failed" {
		line += ": " + strconv.Itoa(e.Status)
	}
	if e.Count > 1 {
		line += fmt.Sprintf(", %d times until %s", e.Count, e.Last)
	}
	if e.Address != "" {
		line += "  from " + e.Address
	}
	return line
}
