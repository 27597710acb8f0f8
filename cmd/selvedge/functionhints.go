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

// deployFunction deploys a version, and tells on the standard error which settings of the version before it lacks.
func (a *app) deployFunction(ctx context.Context, c *client.Client, f client.Deployment, dropBacklog bool) (client.Deployment, error) {
	before, unknown := c.Deployment(ctx, f.Name)
	if unknown == nil && !dropBacklog {
		if err := checkBacklog(ctx, c, &before, &f); err != nil {
			return client.Deployment{}, err
		}
	}
	made, err := c.DeployFunction(ctx, f)
	if err != nil || unknown != nil { // a new function has nothing to lose
		return made, err
	}
	removed := removedSettings(&before, &f)
	for _, one := range plain(removed) {
		fmt.Fprintf(a.err, "warning: %s %s\n", made.Name, one)
	}
	if len(removed) > 0 {
		fmt.Fprintf(a.err, "To undo that, deploy again with the flags in brackets, or return to the version before: selvedge fn rollback %s %s\n", made.Name, before.Version)
	}
	return made, nil
}

// dropBacklogFlag adds the flag that skips checkBacklog.
func dropBacklogFlag(c *cobra.Command, to *bool) *cobra.Command {
	c.Flags().BoolVar(to, "drop-backlog", false, "take the stream or schedule from the function although it has messages that it has not handled")
	return c
}

// checkBacklog refuses a version that lacks the trigger of the one in use while that has unhandled messages: they would never be handled.
func checkBacklog(ctx context.Context, c *client.Client, before, next *client.Deployment) error {
	if before.Stream == "" || before.Stream == next.Stream || before.Schedule != "" && next.Schedule != "" {
		return nil
	}
	backlog, err := c.FunctionBacklog(ctx, before.Name)
	if err != nil || backlog == 0 {
		return err
	}
	flag := "--stream " + before.Stream
	if before.Schedule != "" {
		flag = "--schedule '" + before.Schedule + "'"
	}
	return advise(fmt.Errorf("nothing was changed: %s would lose the messages of %s that it has not handled yet (%d)", before.Name, before.Stream, backlog),
		"keep them with a version that has %s, wait until they are handled, or add --drop-backlog", flag)
}

// checkRollback is checkBacklog for an earlier version: the one before that in use when none is named. The location reports one that is missing.
func checkRollback(ctx context.Context, c *client.Client, name, version string) error {
	before, err := c.Deployment(ctx, name)
	if err != nil {
		return err
	}
	for i := range before.Versions {
		if next := &before.Versions[i]; next.Version == version || version == "" && i > 0 && before.Versions[i-1].Version == before.Version {
			return checkBacklog(ctx, c, &before, next)
		}
	}
	return nil
}

// removedSettings describes what a version had and the next one has not, each with the flag that sets it.
func removedSettings(before, next *client.Deployment) (out []string) {
	switch {
	case before.Schedule != "" && next.Schedule == "":
		out = append(out, fmt.Sprintf("no longer runs on its schedule (--schedule '%s')", before.Schedule))
	case before.Schedule == "" && before.Stream != "" && before.Stream != next.Stream:
		out = append(out, fmt.Sprintf("no longer handles its stream, and will not catch up on the messages in between (--stream %s)", before.Stream))
	}
	if before.Public && !next.Public {
		out = append(out, "no longer answers requests without credentials (--public)")
	}
	for _, host := range before.Hosts {
		if !slices.Contains(next.Hosts, host) {
			out = append(out, fmt.Sprintf("may no longer send requests to a host (--host '%s')", host))
		}
	}
	for _, secret := range before.Secrets {
		if !slices.Contains(next.Secrets, secret) {
			out = append(out, fmt.Sprintf("may no longer read a secret (--secret %s)", secret))
		}
	}
	if len(before.Roles) > 0 && next.Roles == nil {
		out = append(out, fmt.Sprintf("is no longer limited to roles, and may do everything in the fabric (--role %s)", strings.Join(before.Roles, " --role ")))
	}
	return out
}

// functionFailure is the error of a command about a function, with a next step in terms of commands.
func functionFailure(name string, err error) error {
	err = fmt.Errorf("function %s: %w", name, err)
	var refusal *client.Error
	switch {
	case !errors.As(err, &refusal):
		return err
	case refusal.Code == "function-failed":
		return advise(err, "nothing was written; selvedge fn logs %s shows what it has logged", name)
	case refusal.Code == "function-not-found" && strings.Contains(refusal.Message, " has no version "):
		return advise(err, "selvedge fn show %s lists its versions", name)
	case refusal.Code == "function-not-found":
		return advise(err, "check the name and --fabric; selvedge fn list lists the functions")
	}
	return err
}
