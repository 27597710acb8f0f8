package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

// tenantCommand groups the commands with which an operator manages tenants. In the help texts, the "planet" is the whole installation,
// and its "own tenant" is the operator's account. Each tenant has a superuser named root, and can have a plan: a named set of limits.
func (a *app) tenantCommand() *cobra.Command {
	c := holding("tenant", "List, create, change and drop tenants, the accounts of the planet",
		"  selvedge tenant list\n  selvedge tenant create kim@acme.example --plan free < password.txt\n  selvedge tenant set acme --active=false",
		a.tenantListCommand(), a.tenantShowCommand(), a.tenantCreateCommand(), a.tenantSetCommand(), a.tenantPasswordCommand(), a.tenantDropCommand())
	c.Long = "A tenant has users, API keys and fabrics of its own, and sees nothing of other tenants. These commands are for the user\n" +
		"root of the planet's own tenant."
	return c
}

func (a *app) tenantListCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "list",
		Short:   "List the tenants, the planet's own first",
		Example: "  selvedge tenant list\n  selvedge tenant list --output json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			list, err := c.Tenants(cmd.Context())
			if err != nil {
				return fmt.Errorf("tenants: %w", err)
			}
			return a.print(list, func(w io.Writer) {
				t := &table{head: []string{"TENANT", "ACTIVE", "PLAN", "EMAIL", "NAME"}}
				for _, tenant := range list {
					t.add(tenant.Name, tenantActiveText(tenant), tenant.Plan, tenant.Email, tenant.DisplayName)
				}
				t.print(w)
				if slices.ContainsFunc(list, func(t client.Tenant) bool { return t.RootSuspended }) {
					fmt.Fprintln(a.err, suspendedRootHint("TENANT"))
				}
			})
		},
	})
}

// tenantActiveText says whether a tenant is active, and whether its root is suspended (locked out). Suppose that a tenant is dropped
// and created again while a disconnected location changes the old root's password. That write later replicates into the new root's
// record. The server suspends the new root, so that the former tenant cannot get in.
func tenantActiveText(t client.Tenant) string {
	if t.RootSuspended {
		return yesNo(t.Active) + " (root suspended)"
	}
	return yesNo(t.Active)
}

func suspendedRootHint(tenant string) string {
	return "a suspended root has received a write for a removed tenant of the same name; the tenant's end users and devices are refused too\n" +
		"give it a new password: selvedge tenant password " + tenant
}

func writeTenant(w, hints io.Writer, t client.Tenant) {
	rows := &table{head: []string{"TENANT", t.Name}}
	rows.add("active", tenantActiveText(t))
	rows.add("plan", cmp.Or(t.Plan, "-"))
	rows.add("email", cmp.Or(t.Email, "-"))
	rows.add("name", cmp.Or(t.DisplayName, "-"))
	if t.CreatedAt != 0 {
		rows.add("created", time.UnixMilli(t.CreatedAt).UTC().Format(time.RFC3339))
	}
	rows.print(w)
	if t.RootSuspended {
		fmt.Fprintln(hints, suspendedRootHint(plain([]string{t.Name})[0]))
	}
}

func (a *app) tenantShowCommand() *cobra.Command {
	write := func(w io.Writer, t client.Tenant) { writeTenant(w, a.err, t) }
	return showCommand(a, "tenant", (*client.Client).Tenant, write, &cobra.Command{
		Use:     "show TENANT",
		Short:   "Show a tenant",
		Example: "  selvedge tenant show acme\n  selvedge tenant show acme --output json",
	})
}

func (a *app) tenantCreateCommand() *cobra.Command {
	var t client.Tenant
	c := a.withClientFlags(&cobra.Command{
		Use:   "create TENANT|EMAIL",
		Short: "Create a tenant with its first user, root",
		Long: "Create a tenant with the user root, whose password is asked for at a terminal and otherwise read as a line from the standard\n" +
			"input. An e-mail address gives the tenant its name, with @ replaced by _, and root can sign in with that address.",
		Example: "  selvedge tenant create kim@acme.example --plan free < password.txt\n  selvedge tenant create acme --name 'Acme Ltd' < password.txt",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if t.Name = args[0]; strings.Contains(t.Name, "@") {
				if t.Email != "" && !strings.EqualFold(t.Email, t.Name) {
					return usagef("%s and --email %s are two addresses for the user root: remove --email, or give a tenant name without @", t.Name, t.Email)
				}
				t.Name, t.Email = "", cmp.Or(t.Email, t.Name)
			}
			password, err := a.newPassword("password of the user root of " + args[0])
			if err != nil {
				return err
			}
			created, err := c.CreateTenant(cmd.Context(), t, password)
			if err != nil {
				return fmt.Errorf("tenant %s: %w", args[0], err)
			}
			return a.print(created, func(w io.Writer) {
				fmt.Fprintf(w, "tenant %s is created; its user root signs in with the password\n", created.Name)
			})
		},
	})
	c.Flags().StringVar(&t.Email, "email", "", "address of its user root")
	c.Flags().StringVar(&t.DisplayName, "name", "", "display name")
	c.Flags().StringVar(&t.Plan, "plan", "", "name of its plan")
	return c
}

func (a *app) tenantSetCommand() *cobra.Command {
	var (
		active     bool
		name, plan string
	)
	c := a.withClientFlags(&cobra.Command{
		Use:   "set TENANT",
		Short: "Change a tenant: its plan, display name or active state",
		Long: "Change the given settings of a tenant. With --active=false all of its credentials are refused at every location that hears of\n" +
			"it, and its open connections end; its data stays.",
		Example: "  selvedge tenant set acme --plan free --name 'Acme Ltd'\n  selvedge tenant set acme --active=false\n  selvedge tenant set acme --active",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var change client.TenantChange
			given := 0
			for flag, set := range map[string]func(){"active": func() { change.Active = &active }, "name": func() { change.DisplayName = &name }, "plan": func() { change.Plan = &plan }} {
				if cmd.Flags().Changed(flag) {
					set()
					given++
				}
			}
			if given == 0 {
				return usagef("nothing to change: give --active, --name or --plan")
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			t, err := c.ChangeTenant(cmd.Context(), args[0], change)
			if err != nil {
				return fmt.Errorf("tenant %s: %w", args[0], err)
			}
			return a.print(t, func(w io.Writer) { writeTenant(w, a.err, t) })
		},
	})
	c.Flags().BoolVar(&active, "active", true, "whether its credentials are accepted")
	c.Flags().StringVar(&name, "name", "", "display name")
	c.Flags().StringVar(&plan, "plan", "", "name of its plan")
	return c
}

func (a *app) tenantPasswordCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:   "password TENANT",
		Short: "Give the user root of a tenant another password",
		Long: "Give the user root of a tenant another password, which ends the sessions that began with the old one. It is asked for at a\n" +
			"terminal and otherwise read as a line from the standard input.\n\n" +
			"This also repairs a suspended root: one that has received a write for a removed tenant of the same name.",
		Example: "  selvedge tenant password acme < password.txt",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			password, err := a.newPassword("new password of the user root of " + args[0])
			if err != nil {
				return err
			}
			t, err := c.ChangeTenant(cmd.Context(), args[0], client.TenantChange{Password: &password})
			if err != nil {
				return fmt.Errorf("tenant %s: %w", args[0], err)
			}
			for _, warning := range t.Warnings {
				fmt.Fprintln(a.err, "warning:", warning)
			}
			return a.done(map[string]any{"tenant": args[0]}, "the user root of %s has another password", args[0])
		},
	})
}

func (a *app) tenantDropCommand() *cobra.Command {
	var confirm confirmation
	return confirm.flag(a.withClientFlags(&cobra.Command{
		Use:     "drop TENANT",
		Short:   "Drop a tenant with all of its fabrics, users and keys",
		Long:    "Drop a tenant with all of its fabrics, users and API keys, at every location. Only a backup can restore it.",
		Example: "  selvedge tenant drop acme --yes",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if err := confirm.ask(cmd.Context(), a, fmt.Sprintf("drop tenant %s with all its data, at every location?", args[0])); err != nil {
				return err
			}
			if err := c.DropTenant(cmd.Context(), args[0]); err != nil {
				return fmt.Errorf("tenant %s: %w", args[0], err)
			}
			return a.done(map[string]any{"dropped": args[0]}, "tenant %s is dropped", args[0])
		},
	}))
}
