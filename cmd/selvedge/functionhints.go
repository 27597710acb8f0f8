package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

// Each `selvedge fn deploy` creates a version of a server-side function with only the settings on that command line. A user who forgets to
// repeat --stream thus removes the trigger that calls the function for each message. This file warns of such removals, refuses those that
// would lose messages, and adds advice to errors.

// deployFunction deploys a version, and warns of settings that the previous version had and
// this one lacks.
func (a *app) deployFunction(ctx context.Context, c *client.Client, f client.Deployment, dropBacklog bool) (client.Deployment, error) {
	current, lookupErr := c.Deployment(ctx, f.Name)
	if lookupErr == nil && !dropBacklog {
		if err := checkBacklog(ctx, c, &current, &f); err != nil {
			return client.Deployment{}, err
		}
	}
	f.DropBacklog = dropBacklog
	deployed, err := c.DeployFunction(ctx, f)
	for _, warning := range plain(deployed.Warnings) {
		fmt.Fprintf(a.err, "warning: %s\n", warning)
	}
	if err != nil || lookupErr != nil { // a new function has no earlier settings
		return deployed, err
	}
	f.Strict, f.ScheduleIn = deployed.Strict, deployed.ScheduleIn // the edition may have chosen them
	removed := removedSettings(&current, &f)
	for _, setting := range plain(removed) { // plain replaces control characters
		fmt.Fprintf(a.err, "warning: %s %s\n", deployed.Name, setting)
	}
	if len(removed) > 0 {
		fmt.Fprintf(a.err, "To undo that, deploy again with the flags in parentheses, or roll back to the previous version: selvedge fn rollback %s %s\n", deployed.Name, current.Version)
	}
	return deployed, nil
}

// withDropBacklogFlag adds the flag that skips checkBacklog.
func withDropBacklogFlag(c *cobra.Command, target *bool) *cobra.Command {
	c.Flags().BoolVar(target, "drop-backlog", false, "remove the function's stream or schedule even if it has unhandled messages")
	return c
}

// checkBacklog refuses to remove a function's trigger while messages are waiting for it, because they would be lost.
// A scheduled function has a Stream too, to which its schedule publishes.
func checkBacklog(ctx context.Context, c *client.Client, current, next *client.Deployment) error {
	if current.Stream == "" || current.Stream == next.Stream || current.Schedule != "" && next.Schedule != "" {
		return nil
	}
	backlog, err := c.FunctionBacklog(ctx, current.Name)
	if err != nil || backlog == 0 {
		return err
	}
	flag := "--stream " + current.Stream
	if current.Schedule != "" {
		flag = "--schedule '" + current.Schedule + "'"
	}
	return advise(fmt.Errorf("nothing was changed: %s would lose the messages of %s that it has not handled yet (%d)", current.Name, current.Stream, backlog),
		"keep them with a version that has %s, wait until they are handled, or add --drop-backlog", flag)
}

// checkRollback is checkBacklog for an earlier version, by default the previous one. It leaves a missing version for the server to report.
func checkRollback(ctx context.Context, c *client.Client, name, version string) error {
	current, err := c.Deployment(ctx, name)
	if err != nil {
		return err
	}
	for i := range current.Versions {
		if next := &current.Versions[i]; next.Version == version || version == "" && i > 0 && current.Versions[i-1].Version == current.Version {
			return checkBacklog(ctx, c, &current, next)
		}
	}
	return nil
}

// removedSettings describes the settings that the next version drops, each with the flag that sets it.
func removedSettings(current, next *client.Deployment) (out []string) {
	switch {
	case current.Schedule != "" && next.Schedule == "":
		out = append(out, fmt.Sprintf("no longer runs on its schedule (--schedule '%s')", current.Schedule))
	case current.Schedule == "" && current.Stream != "" && current.Stream != next.Stream:
		out = append(out, fmt.Sprintf("no longer handles its stream, and will not catch up on the messages in between (--stream %s)", current.Stream))
	}
	if current.Public && !next.Public {
		out = append(out, "no longer answers requests without credentials (--public)")
	}
	for _, host := range current.Hosts {
		if !slices.Contains(next.Hosts, host) {
			out = append(out, fmt.Sprintf("may no longer send requests to a host (--host '%s')", host))
		}
	}
	for _, secret := range current.Secrets {
		if !slices.Contains(next.Secrets, secret) {
			out = append(out, fmt.Sprintf("may no longer read a secret (--secret %s)", secret))
		}
	}
	if len(current.Roles) > 0 && next.Roles == nil && next.RunAs == "" {
		out = append(out, fmt.Sprintf("is no longer limited to roles, and may do everything in the fabric (--role %s)", strings.Join(current.Roles, " --role ")))
	}
	return append(out, removedOptions(current, next)...)
}

// removedOptions is the part of removedSettings for --run-as, --action, --strict, --ticket-role and the limits of public functions.
// An action may await HTTP requests and run several transactions. A strict function fails on an unhandled promise rejection or an
// unsupported locale option. A ticket is a short-lived access token.
func removedOptions(current, next *client.Deployment) (out []string) {
	note := func(removed bool, format string, args ...any) {
		if removed {
			out = append(out, fmt.Sprintf(format, args...))
		}
	}
	note(current.ScheduleIn != "" && next.ScheduleIn == "", "no longer states where its schedule runs (--schedule-in %s)", current.ScheduleIn)
	note(current.ScheduleIn == "regions" && next.ScheduleIn == "once", "no longer runs in each region and shard (--schedule-in regions)")
	note(current.RunAs != "" && next.RunAs == "", "no longer runs with the rights of its caller, but with its own (--run-as %s)", current.RunAs)
	note(current.Action && !next.Action, "is no longer an action (--action)")
	note(current.Strict && !next.Strict, "is no longer strict (--strict)")
	for _, role := range current.Tickets {
		note(!slices.Contains(next.Tickets, role), "may no longer issue tickets with a role (--ticket-role %s)", role)
	}
	oldLimits, newLimits := current.Limits, next.Limits
	note(oldLimits.RequestsPerSecond > 0 && newLimits.RequestsPerSecond == 0, "no longer has a limit (--requests-per-second %d)", oldLimits.RequestsPerSecond)
	note(oldLimits.QueryMillisPerSecond > 0 && newLimits.QueryMillisPerSecond == 0, "no longer has a limit (--query-millis-per-second %d)", oldLimits.QueryMillisPerSecond)
	note(oldLimits.Streams > 0 && newLimits.Streams == 0, "no longer has a limit (--concurrent-calls %d)", oldLimits.Streams)
	return out
}

// functionError wraps err with the function's name and, for known error codes, suggests the command to run next.
func functionError(name string, err error) error {
	err = fmt.Errorf("function %s: %w", name, err)
	var serverErr *client.Error
	switch {
	case !errors.As(err, &serverErr):
		return err
	case serverErr.Code == "function-failed" && serverErr.Reason == "not-undone":
		return advise(err, "what the action had finished is not undone; selvedge fn logs %s shows what it has logged", name)
	case serverErr.Code == "function-failed":
		return advise(err, "nothing was written; selvedge fn logs %s shows what it has logged", name)
	case serverErr.Reason == "version-not-found":
		return advise(err, "selvedge fn show %s lists its versions", name)
	case serverErr.Code == "function-not-found":
		return advise(err, "check the name and --fabric; selvedge fn list lists the functions")
	}
	return err
}
