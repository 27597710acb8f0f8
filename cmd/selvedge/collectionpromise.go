package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

// collectionPromiseCommand manages promises: constraints, such as unique keys, that hold across all locations. A new promise is pending until
// every location enforces it and the existing documents have passed a check; then it is active.
//
// The API has two fields for them: "strong" lets only one location at a time write a document, and "invariants" holds the other kinds.
func (a *app) collectionPromiseCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "promise",
		Short: "List, add and drop the constraints of a collection",
		Example: "  selvedge collection promise add articles --unique slug\n  selvedge collection promise list articles\n" +
			"  selvedge collection promise drop articles 'unique(slug)'",
		Args: cobra.NoArgs,
		RunE: help,
	}
	c.AddCommand(a.promiseListCommand(), a.promiseAddCommand(), a.promiseDropCommand())
	return c
}

func (a *app) promiseListCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "list COLLECTION",
		Short:   "List the constraints of a collection and their states",
		Example: "  selvedge collection promise list articles\n  selvedge collection promise list articles --output json",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			coll, err := c.Properties(cmd.Context(), args[0])
			if err != nil {
				return fmt.Errorf("collection %s: %w", args[0], err)
			}
			return a.printPromises(coll.Promises)
		},
	})
}

func (a *app) printPromises(list []client.Promise) error {
	return a.print(append([]client.Promise{}, list...), func(w io.Writer) {
		t := &table{head: []string{"PROMISE", "STATE"}}
		for i := range list {
			t.add(list[i].Name, promiseState(&list[i]))
		}
		t.print(w)
	})
}

func (a *app) promiseAddCommand() *cobra.Command {
	var flags promiseFlags
	var wait time.Duration
	c := a.withClientFlags(&cobra.Command{
		Use:   "add COLLECTION",
		Short: "Add constraints to a collection",
		Long: "Add constraints, and keep those that the collection has. The command checks the documents first. It then waits until the constraints\n" +
			"are active, which needs every location. If one is still pending after --wait, the command fails and the constraint stays declared." + promisesHelp,
		Example: "  selvedge collection promise add articles --unique slug --check 'LENGTH(slug) > 0'",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var added client.CollectionSpec
			if err := flags.put(&added); err != nil {
				return err
			}
			if added.Strong == "" && added.Invariants == nil {
				return usagef("name a promise with --strong, --home, --unique, --check, --reference or --increasing")
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			coll, err := c.Properties(cmd.Context(), args[0])
			if err == nil {
				coll, err = a.updatePromises(cmd.Context(), c, args[0], withPromises(&coll, &added), nil)
			}
			if err == nil && wait > 0 {
				coll, err = a.awaitActive(cmd.Context(), c, coll, wait)
			}
			if err != nil {
				return fmt.Errorf("collection %s: %w", args[0], err)
			}
			return a.printPromises(coll.Promises)
		},
	})
	flags.bindPromises(c)
	c.Flags().DurationVar(&wait, "wait", 5*time.Minute, "how long to wait until the constraints are active; 0 does not wait")
	return c
}

// withPromises returns the change that adds promises. The server replaces all promises of each kind (unique, check and so on)
// that a change names, so the change repeats the existing ones. With baseInvariants it keeps what others have changed since the read.
func withPromises(coll *client.Collection, added *client.CollectionSpec) map[string]any {
	change := map[string]any{}
	if added.Strong != "" {
		change["strong"] = added.Strong
	}
	extra := added.Invariants
	if extra == nil {
		return change
	}
	all := client.Invariants{AcrossRegions: extra.AcrossRegions}
	if len(extra.Unique) > 0 {
		all.Unique = union(coll.Invariants.Unique, extra.Unique, slices.Equal)
	}
	equal := func(a, b string) bool { return a == b }
	if len(extra.Check) > 0 {
		all.Check = union(coll.Invariants.Check, extra.Check, equal)
	}
	if len(extra.Increasing) > 0 {
		all.Increasing = union(coll.Invariants.Increasing, extra.Increasing, equal)
	}
	if len(extra.Reference) > 0 {
		all.Reference = map[string]client.Reference{}
		maps.Copy(all.Reference, coll.Invariants.Reference)
		maps.Copy(all.Reference, extra.Reference)
	}
	change["invariants"], change["baseInvariants"] = all, coll.Invariants
	return change
}

func union[T any](list, extra []T, equal func(a, b T) bool) []T {
	list = slices.Clone(list)
	for _, item := range extra {
		if !slices.ContainsFunc(list, func(other T) bool { return equal(item, other) }) {
			list = append(list, item)
		}
	}
	return list
}

// updatePromises sends a change of promises. It prints the warnings of the server, except those about the promises that were to be dropped.
func (a *app) updatePromises(ctx context.Context, c *client.Client, name string, change map[string]any, dropped []string) (client.Collection, error) {
	stop := a.reportProgress(ctx, func(ctx context.Context) string {
		return cmp.Or(indexProgress(ctx, c, name), "checking the documents of "+name)
	})
	coll, err := c.SetProperties(ctx, name, change)
	stop()
	for _, warning := range coll.Warnings {
		if !slices.ContainsFunc(dropped, func(promise string) bool { return strings.HasPrefix(warning, promise+" ") }) {
			fmt.Fprintf(a.err, "warning: %s\n", plain([]string{warning})[0])
		}
	}
	return coll, err
}

// awaitActive polls a collection until all its promises are active.
func (a *app) awaitActive(ctx context.Context, c *client.Client, coll client.Collection, wait time.Duration) (client.Collection, error) {
	name := coll.Name
	defer a.reportProgress(ctx, func(ctx context.Context) string {
		return cmp.Or(indexProgress(ctx, c, name), "waiting until every location enforces the promises and all documents are checked")
	})()
	for end := time.Now().Add(wait); ; {
		i := slices.IndexFunc(coll.Promises, func(p client.Promise) bool { return p.State != "active" })
		if i < 0 {
			return coll, nil
		}
		if p := &coll.Promises[i]; p.ConflictsWith != "" {
			return coll, advise(fmt.Errorf("%s is %s", p.Name, promiseState(p)), "withdraw one of the two")
		} else if isBroken(p) {
			return coll, advise(fmt.Errorf("%s is %s", p.Name, promiseState(p)), "correct or remove these documents, and it becomes active")
		} else if time.Now().After(end) {
			return coll, advise(fmt.Errorf("%s is declared, and still pending after %s", p.Name, wait), "it becomes active by itself; selvedge status shows whether a location is behind")
		}
		select {
		case <-ctx.Done():
			return coll, ctx.Err()
		case <-time.After(pollInterval):
		}
		var err error
		if coll, err = c.Properties(ctx, name); err != nil {
			return coll, err
		}
	}
}

func (a *app) promiseDropCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "drop COLLECTION PROMISE...",
		Short:   "Withdraw constraints of a collection, and keep the others",
		Long:    "Withdraw constraints by the names that `selvedge collection promise list` shows. The documents stay as they are.",
		Example: "  selvedge collection promise drop articles 'unique(slug)'",
		Args:    cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			name, dropped := args[0], args[1:]
			coll, err := c.Properties(cmd.Context(), name)
			if err != nil {
				return fmt.Errorf("collection %s: %w", name, err)
			}
			for _, promise := range dropped {
				if !slices.ContainsFunc(coll.Promises, func(p client.Promise) bool { return p.Name == promise }) {
					return advise(fmt.Errorf("collection %s has no promise %q", name, promise), "selvedge collection promise list %s shows the names", name)
				}
			}
			if coll, err = a.updatePromises(cmd.Context(), c, name, withoutPromises(&coll.Invariants, dropped), dropped); err != nil {
				return fmt.Errorf("collection %s: %w", name, err)
			}
			return a.printPromises(coll.Promises)
		},
	})
}

// withoutPromises is the change that withdraws promises by name. It names only the kinds that lose one.
func withoutPromises(invariants *client.Invariants, dropped []string) map[string]any {
	change, kinds := map[string]any{}, map[string]any{}
	isDropped := func(kind, subject string) bool { return slices.Contains(dropped, kind+"("+subject+")") }
	for _, name := range dropped {
		switch kind, _, _ := strings.Cut(name, "("); kind {
		case "strong":
			change[kind] = false
		case "unique":
			kinds[kind] = slices.DeleteFunc(slices.Clone(invariants.Unique), func(fields []string) bool { return isDropped(kind, strings.Join(fields, ",")) })
		case "check":
			kinds[kind] = slices.DeleteFunc(slices.Clone(invariants.Check), func(text string) bool { return isDropped(kind, text) })
		case "increasing":
			kinds[kind] = slices.DeleteFunc(slices.Clone(invariants.Increasing), func(field string) bool { return isDropped(kind, field) })
		case "reference":
			rest := maps.Clone(invariants.Reference)
			maps.DeleteFunc(rest, func(field string, _ client.Reference) bool { return isDropped(kind, field) })
			kinds[kind] = rest
		}
	}
	if len(kinds) > 0 {
		change["invariants"], change["baseInvariants"] = kinds, invariants
	}
	return change
}
