package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

func (a *app) roleCommand() *cobra.Command {
	c := holding("role", "List, make and remove roles, which say who may do what in a fabric",
		"  selvedge role set clerk --read customers --write orders\n  selvedge user roles ana clerk\n  selvedge role list",
		a.roleSetCommand(), a.roleGetCommand(), a.roleListCommand(), a.roleRemoveCommand())
	c.Long = "List, make and remove roles, which say who may do what in a fabric. Every fabric has the roles read, write and admin.\n" +
		"selvedge user roles and selvedge key roles give them to users and API keys."
	return c
}

// roleWish is a role as flags say it.
type roleWish struct{ read, write, hide, rows []string }

func (w *roleWish) given() bool { return len(w.read)+len(w.write)+len(w.hide)+len(w.rows) > 0 }

// role makes the role. Whoever may write a collection may read it.
func (w *roleWish) role() (client.Role, error) {
	r := client.Role{Collections: map[string][]string{}, Fields: map[string]client.RoleFields{}, Rows: map[string]string{}}
	for _, name := range w.read {
		r.Collections[name] = []string{"read"}
	}
	for _, name := range w.write {
		r.Collections[name] = []string{"read", "write"}
	}
	for _, text := range w.hide {
		collection, field, ok := strings.Cut(text, ".")
		if !ok || collection == "" || field == "" {
			return r, usagef("--hide %s: want COLLECTION.FIELD", text)
		}
		r.Fields[collection] = client.RoleFields{Hide: append(r.Fields[collection].Hide, field)}
	}
	for _, text := range w.rows {
		collection, condition, ok := strings.Cut(text, "=")
		if !ok || collection == "" || condition == "" {
			return r, usagef("--rows %s: want COLLECTION=CONDITION, as in 'orders=d.owner == @user'", text)
		}
		r.Rows[collection] = condition
	}
	return r, nil
}

func (a *app) roleSetCommand() *cobra.Command {
	var w roleWish
	c := a.withClientFlags(&cobra.Command{
		Use:   "set ROLE [RULES]",
		Short: "Make or replace a role",
		Long: "Make or replace a role. Flags say the usual; RULES say everything, as a JSON object, @FILE or on the standard input.\n" +
			"Conditions are over the document d and attributes of the caller: @user is the user's name.",
		Example: "  selvedge role set clerk --read customers --hide customers.password --write orders --rows 'orders=d.owner == @user'\n" +
			"  selvedge role set reporter '{\"fabric\": [\"read\"], \"operations\": {\"deny\": [\"exportCollection\"]}}'",
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := w.role()
			if err == nil && w.given() && len(args) > 1 {
				err = usagef("give the rules either as flags or as JSON")
			}
			if err != nil {
				return err
			}
			if !w.given() {
				text, err := a.document(args[1:])
				if err != nil {
					return err
				}
				if r, err = readRole(text); err != nil {
					return err
				}
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			r.Name = args[0]
			made, err := c.SetRole(cmd.Context(), r)
			if err != nil {
				return fmt.Errorf("role %s: %w", args[0], err)
			}
			a.printWarnings(made)
			return a.print(made, func(w io.Writer) { fmt.Fprintf(w, "role %s is set\n", made.Name) })
		},
	})
	c.Flags().StringSliceVar(&w.read, "read", nil, "collections that may be read, with commas; '*' for all others")
	c.Flags().StringSliceVar(&w.write, "write", nil, "collections that may be read and written")
	c.Flags().StringSliceVar(&w.hide, "hide", nil, "fields that are not shown, as COLLECTION.FIELD")
	c.Flags().StringArrayVar(&w.rows, "rows", nil, "documents that are shown and written, as COLLECTION=CONDITION")
	return c
}

func (a *app) printWarnings(r client.Role) {
	for _, warning := range r.Warnings {
		fmt.Fprintf(a.err, "warning: %s\n", warning)
	}
}

// readRole reads rules, and refuses members that no role has.
func readRole(text []byte) (client.Role, error) {
	var r client.Role
	d := json.NewDecoder(strings.NewReader(string(text)))
	d.DisallowUnknownFields()
	if err := d.Decode(&r); err != nil {
		return r, usagef("the rules are not those of a role: %w", err)
	}
	return r, nil
}

func (a *app) roleGetCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "get ROLE",
		Aliases: []string{"show"},
		Short:   "Show a role, with what it implies and its warnings",
		Example: "  selvedge role get clerk",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			r, err := c.Role(cmd.Context(), args[0])
			if err != nil {
				return fmt.Errorf("role %s: %w", args[0], err)
			}
			text, err := json.Marshal(r)
			if err != nil {
				return fmt.Errorf("role %s: %w", args[0], err)
			}
			a.printWarnings(r)
			return a.printJSON(text)
		},
	})
}

func (a *app) roleListCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "list",
		Short:   "List the roles of the fabric",
		Example: "  selvedge role list",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			list, err := c.Roles(cmd.Context())
			if err != nil {
				return fmt.Errorf("roles: %w", err)
			}
			return a.print(list, func(w io.Writer) {
				t := &table{head: []string{"ROLE", "FABRIC", "COLLECTIONS"}}
				for _, r := range list {
					names := slices.Sorted(maps.Keys(r.Collections))
					if r.Implied != nil {
						names = append(names, slices.Sorted(maps.Keys(r.Implied.Collections))...)
					}
					t.add(r.Name, strings.Join(r.Fabric, ", "), strings.Join(names, ", "))
					if len(r.Warnings) > 0 {
						fmt.Fprintf(a.err, "warning: the role %[1]s may allow more than intended: selvedge role show %[1]s\n", r.Name)
					}
				}
				t.print(w)
			})
		},
	})
}

func (a *app) roleRemoveCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "remove ROLE",
		Short:   "Remove a role that nobody has",
		Example: "  selvedge role remove clerk",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if err := c.RemoveRole(cmd.Context(), args[0]); err != nil {
				return fmt.Errorf("role %s: %w", args[0], err)
			}
			return a.done(map[string]any{"removed": args[0]}, "role %s is removed", args[0])
		},
	})
}

// rolesOf are the calls about the roles of users, or of API keys.
type rolesOf struct {
	get, free func(*client.Client, context.Context, string) (client.HeldRoles, error)
	set       func(*client.Client, context.Context, string, ...string) (client.HeldRoles, error)
	describe  func(*client.Client, context.Context, string, map[string]any) error
}

func (a *app) userRolesCommand() *cobra.Command {
	return a.rolesCommand("user", "USER", "a user", "ana", rolesOf{(*client.Client).UserRoles, (*client.Client).FreeUser, (*client.Client).SetUserRoles, (*client.Client).SetUserAttributes})
}

func (a *app) keyRolesCommand() *cobra.Command {
	return a.rolesCommand("key", "KEYID", "an API key", "deploy", rolesOf{(*client.Client).KeyRoles, (*client.Client).FreeKey, (*client.Client).SetKeyRoles, (*client.Client).SetKeyAttributes})
}

func (a *app) rolesCommand(above, argument, who, example string, of rolesOf) *cobra.Command {
	var none, unlimited bool
	var attributes attributeFlags
	c := a.withClientFlags(&cobra.Command{
		Use:   "roles " + argument + " [ROLE...]",
		Short: "Show or set the roles of " + who + " in the fabric",
		Long: "Show the roles of " + who + " in the fabric, or set exactly those that are named. From the first ones on only roles count, in\n" +
			"all fabrics; --unlimited takes all roles away and gives all rights back. --attribute sets what conditions of roles ask for:\n" +
			"region=eu is what @region stands for. It sets a text, which no number equals or exceeds; --attribute-json sets other values.",
		Example: fmt.Sprintf("  selvedge %[1]s roles %[2]s read\n  selvedge %[1]s roles %[2]s read --attribute region=eu\n  selvedge %[1]s roles %[2]s\n  selvedge %[1]s roles %[2]s --unlimited", above, example),
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if none && unlimited || (none || unlimited) && len(args) > 1 {
				return usagef("want either roles, --none or --unlimited")
			}
			described, err := attributes.read()
			if err != nil {
				return err
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if len(described) > 0 { // first, so that the conditions of the roles hold from the beginning
				if err := of.describe(c, cmd.Context(), args[0], described); err != nil {
					return fmt.Errorf("attributes of %s: %w", args[0], err)
				}
			}
			var has client.HeldRoles
			switch {
			case unlimited:
				has, err = of.free(c, cmd.Context(), args[0])
			case none || len(args) > 1:
				has, err = of.set(c, cmd.Context(), args[0], args[1:]...)
			default:
				has, err = of.get(c, cmd.Context(), args[0])
			}
			if err != nil {
				return fmt.Errorf("roles of %s: %w", args[0], err)
			}
			return a.print(map[string]any{"roles": has.Roles, "unlimited": has.Unlimited}, func(w io.Writer) {
				switch {
				case has.Unlimited:
					fmt.Fprintf(w, "%s has no roles in any fabric, which leaves all rights\n", args[0])
				case len(has.Roles) == 0:
					fmt.Fprintf(w, "%s has no roles in %s\n", args[0], a.flags.fabric)
				default:
					fmt.Fprintln(w, strings.Join(has.Roles, "\n"))
				}
			})
		},
	})
	attributes.bind(c, "region=eu; others stay")
	c.Flags().BoolVar(&none, "none", false, "take the roles of this fabric away")
	c.Flags().BoolVar(&unlimited, "unlimited", false, "take all roles of all fabrics away and give all rights back")
	return c
}

func (a *app) ticketCommand() *cobra.Command {
	var r client.TicketRequest
	var attributes attributeFlags
	c := a.withClientFlags(&cobra.Command{
		Use:   "ticket",
		Short: "Make a token for browsers and devices that allows little and ends soon",
		Long: "Make a bearer token that allows part of what you may do in the fabric, and ends by itself. It goes into the header\n" +
			"Authorization: bearer TOKEN, or as ?ticket=TOKEN into the address of a change feed.",
		Example: "  selvedge ticket --role read\n  selvedge ticket --role write --attribute user=u17 --life 1h > ticket.txt",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("role") && len(r.Roles) == 0 {
				return usagef("--role is empty: name a role")
			}
			var err error
			if r.Attributes, err = attributes.read(); err != nil {
				return err
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			made, err := c.Ticket(cmd.Context(), r)
			if err != nil {
				return fmt.Errorf("ticket: %w", err)
			}
			return a.print(made, func(w io.Writer) {
				fmt.Fprintln(w, made.Token)
				fmt.Fprintf(a.err, "the ticket is good until %s\n", time.Unix(made.Expires, 0).Format(time.RFC3339))
			})
		},
	})
	c.Flags().StringSliceVar(&r.Roles, "role", nil, "roles of the fabric that the ticket has (default: all that you may do there)")
	attributes.bind(c, "user=u17")
	c.Flags().DurationVar(&r.Life, "life", 15*time.Minute, "how long it is good, at most 24h")
	return c
}
