package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

func (a *app) userCommand() *cobra.Command {
	c := holding("user", "List, create, change and remove users",
		"  selvedge user list\n  selvedge user create ana --email ana@example.org < password.txt\n  selvedge user remove ana",
		a.userListCommand(), a.userCreateCommand(), (&userSetCommand{app: a}).command(), a.userPasswordCommand(), a.userRolesCommand(), a.userRemoveCommand())
	c.Long = "List, create, change and remove users of the tenant. Only the user root may do this."
	return c
}

func (a *app) userListCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "list",
		Short:   "List the users",
		Example: "  selvedge user list\n  selvedge user list --output json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			list, err := c.Users(cmd.Context())
			if err != nil {
				return fmt.Errorf("users: %w", err)
			}
			return a.print(list, func(w io.Writer) {
				t := &table{head: []string{"USER", "ACTIVE", "EMAIL", "NAME"}}
				for _, u := range list {
					t.add(u.Name, userActiveText(u), u.Email, u.DisplayName)
				}
				t.print(w)
				if slices.ContainsFunc(list, func(u client.User) bool { return u.Suspended }) {
					fmt.Fprintln(a.err, suspendedUserHint("USER"))
				}
			})
		},
	})
}

func userActiveText(u client.User) string {
	if u.Suspended {
		return "no (suspended)"
	}
	return yesNo(u.Active)
}

// suspendedUserHint names the check before the repair, because the repair keeps what the late write has set.
func suspendedUserHint(name string) string {
	return "a suspended user has received a write for a removed user or tenant of the same name\n" +
		"check its e-mail address, roles, grants and attributes, then: selvedge user password " + name + " --activate"
}

// userSetCommand is the command user set, with the values of its flags.
type userSetCommand struct {
	app         *app
	active      bool
	email, name string
}

func (s *userSetCommand) command() *cobra.Command {
	c := s.app.withClientFlags(&cobra.Command{
		Use:   "set USER",
		Short: "Change a user: its address, display name or active state",
		Long: "Change the given settings of a user. With --active=false its password, sessions and API keys are refused at every location\n" +
			"that hears of it. A suspended user also needs a new password to become active; see selvedge user password.",
		Example: "  selvedge user set ana --email ana@example.org --name 'Ana Silva'\n  selvedge user set ana --active=false\n  selvedge user set ana --active",
		Args:    cobra.ExactArgs(1),
		RunE:    s.run,
	})
	c.Flags().BoolVar(&s.active, "active", true, "whether its credentials are accepted")
	c.Flags().StringVar(&s.email, "email", "", "address, by which the user can sign in too")
	c.Flags().StringVar(&s.name, "name", "", "display name")
	return c
}

func (s *userSetCommand) run(cmd *cobra.Command, args []string) error {
	var change client.UserChange
	if cmd.Flags().Changed("active") {
		change.Active = &s.active
	}
	if cmd.Flags().Changed("email") {
		change.Email = &s.email
	}
	if cmd.Flags().Changed("name") {
		change.DisplayName = &s.name
	}
	if change == (client.UserChange{}) {
		return usagef("nothing to change: give --active, --email or --name")
	}
	c, err := s.app.connect(true)
	if err != nil {
		return err
	}
	u, err := c.ChangeUser(cmd.Context(), args[0], change)
	if err != nil {
		return fmt.Errorf("user %s: %w", args[0], err)
	}
	return s.app.print(u, func(w io.Writer) {
		rows := &table{head: []string{"USER", args[0]}}
		rows.add("active", userActiveText(u))
		rows.add("email", cmp.Or(u.Email, "-"))
		rows.add("name", cmp.Or(u.DisplayName, "-"))
		rows.print(w)
		if u.Suspended {
			fmt.Fprintln(s.app.err, suspendedUserHint(args[0]))
		}
	})
}

func (a *app) userCreateCommand() *cobra.Command {
	var u client.User
	var flags assignmentFlags
	c := a.withClientFlags(&cobra.Command{
		Use:   "create USER",
		Short: "Create a user",
		Long: "Create a user. Without --role the user may do everything in all fabrics of the tenant. The password is asked for at a\n" +
			"terminal and otherwise read as a line from the standard input.",
		Example: "  selvedge user create ana --email ana@example.org --name 'Ana Silva' < password.txt\n" +
			"  selvedge user create ben --role read --attribute region=eu < password.txt",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			as, err := flags.read(cmd)
			if err != nil {
				return err
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			password, err := a.newPassword("password of the new user " + args[0])
			if err != nil {
				return err
			}
			u.Name = args[0]
			made, err := c.CreateUserWith(cmd.Context(), u, password, as)
			if err != nil {
				return fmt.Errorf("user %s: %w", args[0], err)
			}
			if as.Roles == nil {
				fmt.Fprintf(a.err, "%s has all rights in all fabrics; limit them with --role, or with selvedge user roles\n", made.Name)
			}
			return a.print(made, func(w io.Writer) { fmt.Fprintf(w, "user %s is created\n", made.Name) })
		},
	})
	c.Flags().StringVar(&u.Email, "email", "", "address, by which the user can sign in too")
	c.Flags().StringVar(&u.DisplayName, "name", "", "display name")
	flags.bind(c, "all permissions")
	return c
}

func (a *app) newPassword(what string) (string, error) {
	password, err := a.secret(what)
	if err == nil && password == "" {
		err = advise(usagef("no %s was given", what), "it is read as a line from the standard input: < FILE")
	}
	return password, err
}

func (a *app) userPasswordCommand() *cobra.Command {
	var activate bool
	c := a.withClientFlags(&cobra.Command{
		Use:   "password USER",
		Short: "Give a user another password",
		Long: "Give a user another password, which ends the sessions that began with the old one. It is asked for at a terminal and\n" +
			"otherwise read as a line from the standard input.\n\n" +
			"With --activate it also repairs a suspended user: one that has received a write for a removed user or tenant of the same\n" +
			"name. Check its e-mail address, roles, grants and attributes first, because they stay.",
		Example: "  selvedge user password ana < password.txt\n  selvedge user password ana --activate < password.txt",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			password, err := a.newPassword("new password of " + args[0])
			if err != nil {
				return err
			}
			change := client.UserChange{Password: &password}
			if activate {
				change.Active = &activate
			}
			u, err := c.ChangeUser(cmd.Context(), args[0], change)
			if err != nil {
				return fmt.Errorf("user %s: %w", args[0], err)
			}
			for _, warning := range u.Warnings {
				fmt.Fprintln(a.err, "warning:", warning)
			}
			result := map[string]any{"user": args[0]}
			switch {
			case u.Suspended:
				result["suspended"] = true
				return a.done(result, "%s has another password, but is still suspended\n%s", args[0], suspendedUserHint(args[0]))
			case activate:
				return a.done(result, "%s has another password and is active", args[0])
			}
			return a.done(result, "%s has another password", args[0])
		},
	})
	c.Flags().BoolVar(&activate, "activate", false, "activate the user in the same request, which ends a suspension")
	return c
}

func (a *app) userRemoveCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "remove USER",
		Short:   "Remove a user",
		Example: "  selvedge user remove ana",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if err := c.RemoveUser(cmd.Context(), args[0]); err != nil {
				return fmt.Errorf("user %s: %w", args[0], err)
			}
			return a.done(map[string]any{"removed": args[0]}, "user %s is removed", args[0])
		},
	})
}

func (a *app) keyCommand() *cobra.Command {
	return holding("key", "List, create and remove API keys",
		"  selvedge key list\n  selvedge key create deploy\n  selvedge key remove deploy",
		a.keyListCommand(), a.keyCreateCommand(), a.keyRolesCommand(), a.keyRemoveCommand())
}

func (a *app) keyListCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "list",
		Short:   "List the API keys, without their secrets",
		Example: "  selvedge key list\n  selvedge key list --output yaml",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			list, err := c.Keys(cmd.Context())
			if err != nil {
				return fmt.Errorf("keys: %w", err)
			}
			return a.print(list, func(w io.Writer) {
				t := &table{head: []string{"KEY", "USER", "ACTIVE"}}
				for _, k := range list {
					t.add(k.ID, k.User, yesNo(k.Active))
				}
				t.print(w)
			})
		},
	})
}

func (a *app) keyCreateCommand() *cobra.Command {
	var flags assignmentFlags
	c := a.withClientFlags(&cobra.Command{
		Use:   "create KEYID",
		Short: "Create an API key, and show it this once",
		Long: "Create an API key for the current user. Only the key is printed, so you can redirect it to a file. It cannot\n" +
			"be shown again. Without --role it has all permissions of that user.",
		Example: "  selvedge key create deploy > key.txt\n  selvedge key create ci --role read --output json",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			as, err := flags.read(cmd)
			if err != nil {
				return err
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			made, err := c.CreateKeyWith(cmd.Context(), args[0], as)
			if err != nil {
				return fmt.Errorf("key %s: %w", args[0], err)
			}
			if as.Roles == nil {
				fmt.Fprintf(a.err, "the key has all rights of the user %s; limit them with --role, or with selvedge key roles\n", made.User)
			}
			return a.print(made, func(w io.Writer) {
				fmt.Fprintln(w, made.Key)
				fmt.Fprintf(a.err, "the key is shown this once; it is good for $SELVEDGE_API_KEY and selvedge context add\n")
			})
		},
	})
	flags.bind(c, "all permissions of the user")
	return c
}

func (a *app) keyRemoveCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "remove KEYID",
		Short:   "Remove an API key, which is refused from then on",
		Example: "  selvedge key remove deploy",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if err := c.RemoveKey(cmd.Context(), args[0]); err != nil {
				return fmt.Errorf("key %s: %w", args[0], err)
			}
			return a.done(map[string]any{"removed": args[0]}, "key %s is removed", args[0])
		},
	})
}
