package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

// machineCommands builds `selvedge machine` and its subcommands. To survive the loss of a server, a location can run on several
// machines that form a Raft group. The help texts call its leader the owner. Every machine stores all fabrics of its replica set, but
// only one at a time runs a given fabric, that is, executes its writes. Moving a fabric therefore shifts load and copies no data.
type machineCommands struct {
	app     *app
	timeout time.Duration
	force   bool
	set     string
	cancel  bool
	dryRun  bool
}

const singleMachine = "the location runs on a single machine: its configuration has no machine.name"

func (m *machineCommands) command() *cobra.Command {
	list := m.withAction(m.list, &cobra.Command{
		Use:   "list",
		Short: "List the machines of the location at --url",
		Long: "List the machines of the location at --url. The owner runs the location; the others keep a copy and can run fabrics.\n" +
			"BEHIND counts entries of the location's raft log, and BUSY is the share of the processor in use. FABRICS names up to\n" +
			"three of the fabrics that a machine runs; --output json has all.",
		Example: "  selvedge machine list",
		Args:    cobra.NoArgs,
	})
	add := m.withAction(m.add, &cobra.Command{
		Use:   "add [MACHINE]",
		Short: "Take a drained or removed machine back into service",
		Long: "Take a running machine back into service: a drained one by its name, a removed one by the HOST:PORT at which the other\n" +
			"machines reach it. A new machine needs no command: it joins when it starts with machine.join.\n" +
			"With --set and no machine, end the drain of that replica set.",
		Example: "  selvedge machine add b",
		Args:    m.machineOrSet(1),
	})
	drain := m.withAction(m.drain, &cobra.Command{
		Use:   "drain [MACHINE]",
		Short: "Move the location and its clients off a machine",
		Long: "Prepare a machine for maintenance, and wait until another one owns the location. A drained machine still keeps its copy,\n" +
			"votes and forwards client traffic, but tells load balancers that it is not ready. A restart or selvedge machine add ends that.\n" +
			"With --set and no machine, move all fabrics, regions and shards off that replica set. That goes on if you interrupt the command.",
		Example: "  selvedge machine drain b",
		Args:    m.machineOrSet(1),
	})
	remove := m.withAction(m.remove, &cobra.Command{
		Use:   "remove [MACHINE]",
		Short: "Take a machine out of the location",
		Long: "Take a machine out of the location; it is drained first. A majority of the remaining machines must be up.\n" +
			"The machine keeps its data folder, and forwards client traffic until you stop it.\n" +
			"With --set and no machine, remove that drained replica set. Its machines stop.",
		Example: "  selvedge machine remove c",
		Args:    m.machineOrSet(1),
	})
	move := m.withAction(m.move, &cobra.Command{
		Use:   "move FABRIC [MACHINE]",
		Short: "Move a fabric to another machine or replica set of the location",
		Long: "Make a machine run a fabric; write TENANT/FABRIC for that of another tenant. No data is copied. Requests wait during the\n" +
			"move, and feeds, sockets and MQTT clients must reconnect. A fabric with open transactions, cursors, pulls or MQTT wills moves only with --force.\n" +
			"With --set and no machine, copy a fabric, region or shard to that replica set while it serves, and hand it over.\n" +
			"That move goes on if you interrupt the command; --cancel ends it.",
		Example: "  selvedge machine move shop c\n  selvedge machine move shop.s3of16 --set b",
		Args:    m.machineOrSet(2),
	})
	move.Flags().BoolVar(&m.force, "force", false, "end the fabric's open transactions, cursors and pulls, and publish its MQTT wills")
	move.Flags().BoolVar(&m.cancel, "cancel", false, "cancel the move to the set that --set names")
	for _, c := range []*cobra.Command{add, drain, move, remove} {
		c.Flags().StringVar(&m.set, "set", "", "the replica set of MACHINE; without MACHINE, the set itself")
	}
	for _, c := range []*cobra.Command{drain, remove} {
		c.Flags().DurationVar(&m.timeout, "timeout", 30*time.Second, "how long to wait for another machine to own the location")
	}
	// holding builds a parent command that only groups its subcommands.
	return holding("machine", "List, drain, remove and add the machines of a location, and move fabrics", list.Example+"\n"+drain.Example, list, add, drain, move, remove,
		setCommands{m}.listCommand(), setCommands{m}.rebalanceCommand())
}

// machineOrSet wants count arguments, of which --set can replace the last.
func (m *machineCommands) machineOrSet(count int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		wholeSet := m.set != "" && len(args) == count-1
		if m.cancel && (!wholeSet || m.force) {
			return usagef("--cancel needs FABRIC and --set with the target of the move, and takes neither a machine nor --force")
		}
		if wholeSet && cmd.Flags().Changed("timeout") {
			return usagef("--timeout is for a machine, not for a whole set: leave it out, and interrupt the command to stop waiting")
		}
		if wholeSet {
			return nil
		}
		return cobra.ExactArgs(count)(cmd, args)
	}
}

// withAction makes c check its arguments, connect to the server and call action.
func (m *machineCommands) withAction(action func(context.Context, client.Machines, []string) error, c *cobra.Command) *cobra.Command {
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if m.timeout <= 0 {
			return usagef("--timeout %s: want more than zero", m.timeout)
		}
		if len(args) > 0 && args[len(args)-1] == "" {
			return usagef("the name of the machine is empty")
		}
		location, err := m.app.connect(true)
		if err != nil {
			return err
		}
		if err := action(cmd.Context(), client.Machines{Client: location, HandoverTimeout: m.timeout, Set: m.set}, args); err != nil {
			return fmt.Errorf("machine %s: %w", cmd.Name(), err)
		}
		return nil
	}
	return m.app.withClientFlags(c)
}

func (m *machineCommands) list(ctx context.Context, machines client.Machines, _ []string) error {
	list, err := machines.Placements(ctx)
	if err != nil {
		return err
	}
	return m.app.print(list, func(w io.Writer) {
		if len(list) == 0 {
			fmt.Fprintln(w, singleMachine)
			return
		}
		t := &table{head: []string{"MACHINE", "STATE", "ADDRESS", "VERSION", "BEHIND", "FREE DISK", "NOTE", "BUSY", "FABRICS"}}
		if list[0].Set != "" {
			t.head = slices.Insert(t.head, 1, "SET")
		}
		for _, one := range list {
			free, busy := binarySize(one.FreeBytes), "-"
			if one.State == client.MachineDown {
				free = "-"
			} else if one.Fabrics != nil {
				busy = fmt.Sprintf("%.0f%%", 100*one.Busy)
			}
			row := []string{one.Name, one.State, one.Address, one.Version, fmt.Sprint(one.Behind), free, one.Detail, busy, summarizeFabrics(one.Fabrics)}
			if one.Set != "" {
				row = slices.Insert(row, 1, one.Set)
			}
			t.add(row...)
		}
		t.print(w)
	})
}

// summarizeFabrics keeps the row of a machine short, however many fabrics it runs.
func summarizeFabrics(names []string) string {
	const maxListed = 3
	if len(names) > maxListed {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxListed], ", "), len(names)-maxListed)
	}
	return cmp.Or(strings.Join(names, ", "), "-")
}

func (m *machineCommands) move(ctx context.Context, machines client.Machines, args []string) error {
	parts := strings.Split(args[0], "/")
	if len(parts) > 2 || slices.Contains(parts, "") {
		return usagef("fabric %q: want FABRIC or TENANT/FABRIC", args[0])
	}
	move := client.FabricMove{Fabric: parts[len(parts)-1], Force: m.force}
	if len(parts) == 2 {
		move.Tenant = parts[0]
	}
	if len(args) == 1 {
		return setCommands{m}.moveScope(ctx, setsOf(machines), move, args[0])
	}
	if err := machines.Move(ctx, move, args[1]); err != nil {
		return err
	}
	return m.app.done(map[string]any{"moved": args[0], "machine": args[1]}, "fabric %s runs on machine %s", args[0], args[1])
}

func (m *machineCommands) add(ctx context.Context, machines client.Machines, args []string) error {
	if len(args) == 0 {
		return setCommands{m}.addSet(ctx, setsOf(machines))
	}
	if err := machines.Add(ctx, args[0]); err != nil {
		return err
	}
	return m.app.done(map[string]any{"added": args[0]}, "machine %s is added; selvedge machine list shows when it has caught up", args[0])
}

func (m *machineCommands) drain(ctx context.Context, machines client.Machines, args []string) error {
	if len(args) == 0 {
		return setCommands{m}.drainSet(ctx, setsOf(machines))
	}
	owner, err := machines.Drain(ctx, args[0])
	if err != nil {
		return err
	}
	result := map[string]any{"drained": args[0], "owner": owner}
	members, err := machines.SameSet(ctx, args[0])
	group := "the location"
	var list []client.Machine
	for _, one := range members {
		if list = append(list, one.Machine); one.Set != "" {
			group = "set " + one.Set
		}
	}
	if err != nil {
		fmt.Fprintf(m.app.err, "warning: check selvedge machine list before you stop %s: %v\n", args[0], err)
	} else if !hasMajorityWithout(list, args[0]) {
		result["neededForMajority"] = true
		fmt.Fprintf(m.app.err, "warning: without %s %s has no majority and stops serving: start or add a machine before you stop it\n", args[0], group)
	}
	return m.app.done(result, "machine %s is drained; %s owns %s", args[0], owner, group)
}

// hasMajorityWithout reports whether most voters are up when the named machine stops.
func hasMajorityWithout(list []client.Machine, name string) bool {
	voters, up := 0, 0
	for _, one := range list {
		if !one.Voter {
			continue
		}
		voters++
		if one.Name != name && one.State != client.MachineDown && one.State != client.MachineJoining {
			up++
		}
	}
	return up > voters/2
}

func (m *machineCommands) remove(ctx context.Context, machines client.Machines, args []string) error {
	if len(args) == 0 {
		return setCommands{m}.removeSet(ctx, setsOf(machines))
	}
	if err := machines.Remove(ctx, args[0]); err != nil {
		return err
	}
	return m.app.done(map[string]any{"removed": args[0]}, "machine %s is removed: stop it, and take it out of machine.join at the others", args[0])
}

// machineNames returns the machines and their states for shell completion.
func machineNames(ctx context.Context, c *client.Client, _ []string) ([]string, error) {
	list, err := client.Machines{Client: c}.List(ctx)
	return each(list, func(m client.Machine) string { return m.Name + "\t" + m.State }), err
}

// machinesDown returns a message for each machine of the location that is down.
func machinesDown(self *client.Self) (problems []string) {
	for _, m := range self.Machines {
		if m.State == client.MachineDown {
			problems = append(problems, fmt.Sprintf("machine %s of %s is down: %s", m.Name, self.Location, m.Detail))
		}
	}
	return problems
}
