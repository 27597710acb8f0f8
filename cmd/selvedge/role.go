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

// This file has the commands for role-based access control. `role set clerk --read customers` defines a role: a named set of permissions
// (rights) in one fabric. `user roles ana clerk` assigns it to a user, and `key roles` to an API key. `ticket` issues a short-lived token.
//
// Until roles or direct grants are assigned, a user has all rights, and a key has those of its user. The commands call that unlimited.
//
// A role can also filter rows, with a condition such as `d.team == @team`. There, d is the document, and @team is an attribute: a value
// that is set on the calling user, key or ticket.

// roleCommand builds the command group `selvedge role`.
func (a *app) roleCommand() *cobra.Command {
	c := holding("role", "List, create and remove roles, which are sets of permissions in a fabric",
		"  selvedge role set clerk --read customers --write orders\n  selvedge user roles ana clerk\n  selvedge role list",
		a.roleSetCommand(), a.roleGetCommand(), a.roleListCommand(), a.roleRemoveCommand())
	c.Long = "List, create and remove roles, which are sets of permissions in a fabric. Every fabric has the roles read, write and admin.\n" +
		"selvedge user roles and selvedge key roles give them to users and API keys."
	return c
}

// roleFlags are the flags of `role set`. A membership is an attribute that comes from a lookup: `--membership teams=members.team:user`
// defines @teams as, in SQL terms, SELECT team FROM members WHERE user = @user.
type roleFlags struct{ read, write, hide, rows, memberships, publish, subscribe []string }

func (f *roleFlags) isAnySet() bool {
	return len(f.read)+len(f.write)+len(f.hide)+len(f.rows)+len(f.memberships)+len(f.publish)+len(f.subscribe) > 0
}

// buildRole builds the role. The right to write a collection includes reading it.
func (f *roleFlags) buildRole() (client.Role, error) {
	r := client.Role{Collections: map[string][]string{}, Fields: map[string]client.RoleFields{}, Rows: map[string]string{}, Topics: map[string][]string{}}
	for _, pattern := range f.publish {
		r.Topics[pattern] = append(r.Topics[pattern], "publish")
	}
	for _, pattern := range f.subscribe {
		r.Topics[pattern] = append(r.Topics[pattern], "subscribe")
	}
	for _, name := range f.read {
		r.Collections[name] = []string{"read"}
	}
	for _, name := range f.write {
		r.Collections[name] = []string{"read", "write"}
	}
	for _, text := range f.hide {
		collection, field, ok := strings.Cut(text, ".")
		if !ok || collection == "" || field == "" {
			return r, usagef("--hide %s: want COLLECTION.FIELD", text)
		}
		r.Fields[collection] = client.RoleFields{Hide: append(r.Fields[collection].Hide, field)}
	}
	conditions := map[string][]string{}
	for _, text := range f.rows {
		collection, condition, ok := strings.Cut(text, "=")
		if !ok || collection == "" || condition == "" {
			return r, usagef("--rows %s: want COLLECTION=CONDITION, as in 'orders=d.owner == @user'", text)
		}
		conditions[collection] = append(conditions[collection], condition)
		if all := conditions[collection]; len(all) > 1 {
			condition = "(" + strings.Join(all, ") AND (") + ")"
		}
		r.Rows[collection] = condition
	}
	r.Memberships = map[string]client.RoleMembership{}
	defined := map[string]string{}
	for _, text := range f.memberships {
		name, rest, _ := strings.Cut(text, "=")
		rest, user, _ := strings.Cut(rest, ":")
		collection, field, _ := strings.Cut(rest, ".")
		if slices.Contains([]string{name, collection, field, user}, "") {
			return r, usagef("--membership %s: want NAME=COLLECTION.FIELD:USERFIELD, as in teams=members.team:user", text)
		}
		if earlier, found := defined[name]; found && earlier != text {
			return r, usagef("--membership %s: the name is already defined by %s; give each membership its own name", text, earlier)
		}
		defined[name] = text
		r.Memberships[name] = client.RoleMembership{Collection: collection, Select: field, Where: map[string]json.RawMessage{user: json.RawMessage(`"@user"`)}}
	}
	return r, nil
}

func (a *app) roleSetCommand() *cobra.Command {
	var f roleFlags
	c := a.withClientFlags(&cobra.Command{
		Use:   "set ROLE [RULES]",
		Short: "Create or replace a role",
		Long: "Create or replace a role. Flags cover the common rules; RULES can express all of them, as a JSON object, @FILE or on the standard input.\n" +
			"Conditions are over the document d and attributes of the caller: @user is the user's name.",
		Example: "  selvedge role set clerk --read customers --hide customers.password --write orders --rows 'orders=d.owner == @user'\n" +
			"  selvedge role set reporter '{\"fabric\": [\"read\"], \"operations\": {\"deny\": [\"exportCollection\"]}}'",
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := f.buildRole()
			if err == nil && f.isAnySet() && len(args) > 1 {
				err = usagef("give the rules either as flags or as JSON")
			}
			if err != nil {
				return err
			}
			if !f.isAnySet() {
				text, err := a.document(args[1:]) // JSON from the argument, a file or the standard input
				if err != nil {
					return err
				}
				if r, err = parseRole(text); err != nil {
					return err
				}
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			r.Name = args[0]
			result, err := c.SetRole(cmd.Context(), r)
			if err != nil {
				return fmt.Errorf("role %s: %w", args[0], err)
			}
			a.printRoleWarnings(result)
			return a.print(result, func(w io.Writer) { fmt.Fprintf(w, "role %s is set\n", result.Name) })
		},
	})
	c.Flags().StringSliceVar(&f.read, "read", nil, "collections that may be read, with commas; '*' for all others")
	c.Flags().StringSliceVar(&f.write, "write", nil, "collections that may be read and written")
	c.Flags().StringSliceVar(&f.hide, "hide", nil, "fields that are not shown, as COLLECTION.FIELD")
	c.Flags().StringArrayVar(&f.rows, "rows", nil, "documents that are shown and written, as COLLECTION=CONDITION; several for one collection are combined with AND")
	c.Flags().StringArrayVar(&f.memberships, "membership", nil, "as NAME=COLLECTION.FIELD:USERFIELD: @NAME lists FIELD of the documents whose USERFIELD is @user")
	c.Flags().StringArrayVar(&f.publish, "publish", nil, "MQTT topics that may be published, as a pattern such as vehicles/@device/#")
	c.Flags().StringArrayVar(&f.subscribe, "subscribe", nil, "MQTT topics that may be subscribed to, as a pattern")
	return c
}

func (a *app) printRoleWarnings(r client.Role) {
	for _, warning := range r.Warnings {
		fmt.Fprintf(a.err, "warning: %s\n", warning)
	}
}

// parseRole decodes a role from JSON, and rejects unknown fields.
func parseRole(text []byte) (client.Role, error) {
	var r client.Role
	d := json.NewDecoder(strings.NewReader(string(text)))
	d.DisallowUnknownFields()
	if err := d.Decode(&r); err != nil {
		return r, usagef("invalid role rules: %w", err)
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
			a.printRoleWarnings(r)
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
					if r.Implied != nil { // permissions that follow from those that the role lists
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
		Short:   "Remove a role that is not assigned",
		Example: "  selvedge role remove clerk",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			warning, err := c.RemoveRoleWithWarning(cmd.Context(), args[0])
			if err != nil {
				return fmt.Errorf("role %s: %w", args[0], err)
			}
			if warning != "" {
				fmt.Fprintln(a.err, "warning:", warning)
			}
			return a.done(map[string]any{"removed": args[0]}, "role %s is removed", args[0])
		},
	})
}

// roleCalls holds the client calls for the roles of users or of API keys. unrestrict removes the roles in all fabrics, which
// makes the user or key unlimited.
type roleCalls struct {
	get, unrestrict func(*client.Client, context.Context, string) (client.HeldRoles, error)
	set             func(*client.Client, context.Context, string, ...string) (client.HeldRoles, error)
	setAttributes   func(*client.Client, context.Context, string, map[string]any) error
}

func (a *app) userRolesCommand() *cobra.Command {
	return a.rolesCommand("user", "USER", "a user", "ana", roleCalls{
		get:           (*client.Client).UserRoles,
		unrestrict:    (*client.Client).FreeUser,
		set:           (*client.Client).SetUserRoles,
		setAttributes: (*client.Client).SetUserAttributes,
	})
}

func (a *app) keyRolesCommand() *cobra.Command {
	return a.rolesCommand("key", "KEYID", "an API key", "deploy", roleCalls{
		get:           (*client.Client).KeyRoles,
		unrestrict:    (*client.Client).FreeKey,
		set:           (*client.Client).SetKeyRoles,
		setAttributes: (*client.Client).SetKeyAttributes,
	})
}

// rolesCommand builds `user roles` or `key roles`. The strings fill in its usage and help texts.
func (a *app) rolesCommand(parent, argument, holder, example string, calls roleCalls) *cobra.Command {
	var none, unlimited bool
	var attributes attributeFlags
	c := a.withClientFlags(&cobra.Command{
		Use:   "roles " + argument + " [ROLE...]",
		Short: "Show or set the roles of " + holder + " in the fabric",
		Long: "Show the roles of " + holder + " in the fabric, or set exactly those that are named. Once any role is assigned, only roles grant permissions, in\n" +
			"all fabrics; --unlimited takes all roles away. --attribute sets a value for the conditions of roles:\n" +
			"with region=eu, @region is 'eu'. It sets a text, which no number equals or exceeds; --attribute-json sets other values.",
		Example: fmt.Sprintf("  selvedge %[1]s roles %[2]s read\n  selvedge %[1]s roles %[2]s read --attribute region=eu\n  selvedge %[1]s roles %[2]s\n  selvedge %[1]s roles %[2]s --unlimited", parent, example),
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if none && unlimited || (none || unlimited) && len(args) > 1 {
				return usagef("want either roles, --none or --unlimited")
			}
			values, err := attributes.parse()
			if err != nil {
				return err
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if len(values) > 0 { // set the attributes first, so that the roles' conditions never run without them
				if err := calls.setAttributes(c, cmd.Context(), args[0], values); err != nil {
					return fmt.Errorf("attributes of %s: %w", args[0], err)
				}
			}
			var assigned client.HeldRoles
			switch {
			case unlimited:
				assigned, err = calls.unrestrict(c, cmd.Context(), args[0])
			case none || len(args) > 1:
				assigned, err = calls.set(c, cmd.Context(), args[0], args[1:]...)
			default:
				assigned, err = calls.get(c, cmd.Context(), args[0])
			}
			if err != nil {
				return fmt.Errorf("roles of %s: %w", args[0], err)
			}
			result := map[string]any{"roles": assigned.Roles, "unlimited": assigned.Unlimited}
			if assigned.Stale {
				result["stale"] = true
			}
			return a.print(result, func(w io.Writer) { fmt.Fprintln(w, describeHeldRoles(args[0], a.flags.fabric, assigned)) })
		},
	})
	attributes.bind(c, "region=eu; others stay") // adds the attribute flags, with this example in their help
	c.Flags().BoolVar(&none, "none", false, "remove the roles in this fabric")
	c.Flags().BoolVar(&unlimited, "unlimited", false, "remove the roles in all fabrics: a user then has all permissions, and a key those of its user")
	return c
}

// describeHeldRoles formats the roles that holder, a user or API key, has in a fabric.
func describeHeldRoles(holder, fabric string, held client.HeldRoles) string {
	switch {
	case held.Stale:
		// The fabric was dropped and created again, while another location still changed the holder's rights in the old one.
		// The server denies access, so that this change cannot take effect in the new fabric.
		repair := "assign its roles or grants again"
		if held.Unlimited {
			repair = "restore its rights with --unlimited"
		}
		return fmt.Sprintf("%s has no access to %s, because a change for a dropped fabric of that name arrived late; %s", holder, fabric, repair)
	case held.Unlimited:
		return holder + " has no roles in any fabric, so it keeps all rights"
	case len(held.Roles) == 0:
		return fmt.Sprintf("%s has no roles in %s", holder, fabric)
	}
	return strings.Join(held.Roles, "\n")
}

func (a *app) ticketCommand() *cobra.Command {
	var r client.TicketRequest
	var attributes attributeFlags
	c := a.withClientFlags(&cobra.Command{
		Use:   "ticket",
		Short: "Issue a short-lived, restricted token for browsers and devices",
		Long: "Create an expiring bearer token with a subset of your permissions in the fabric. It goes into the header\n" +
			"Authorization: bearer TOKEN, or as ?ticket=TOKEN into the address of a change feed. For MQTT it is the password.",
		Example: "  selvedge ticket --role read\n  selvedge ticket --role write --attribute user=u17 --life 1h > ticket.txt",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("role") && len(r.Roles) == 0 {
				return usagef("--role is empty: name a role")
			}
			var err error
			if r.Attributes, err = attributes.parse(); err != nil {
				return err
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			result, err := c.Ticket(cmd.Context(), r)
			if err != nil {
				return fmt.Errorf("ticket: %w", err)
			}
			return a.print(result, func(w io.Writer) {
				fmt.Fprintln(w, result.Token)
				fmt.Fprintf(a.err, "the ticket is good until %s\n", time.Unix(result.Expires, 0).Format(time.RFC3339))
			})
		},
	})
	c.Flags().StringSliceVar(&r.Roles, "role", nil, "roles of the fabric that the ticket has (default: all that you may do there)")
	attributes.bind(c, "user=u17")
	c.Flags().DurationVar(&r.Life, "life", 15*time.Minute, "lifetime, at most 24h")
	return c
}
