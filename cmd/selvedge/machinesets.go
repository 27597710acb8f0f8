package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
)

// setCommands has the actions of `selvedge machine` that concern whole replica sets.
type setCommands struct{ *machineCommands }

func setsOf(m client.Machines) client.Sets {
	return client.Sets{Client: m.Client}
}

func (s setCommands) listCommand() *cobra.Command {
	return s.withAction(s.listSets, &cobra.Command{
		Use:   "sets",
		Short: "List the replica sets of the location, and what each stores",
		Long: "List the replica sets of the location at --url, how full they are, and their fabrics, regions and shards.\n" +
			"Sizes are estimates, and lack the latest writes. A passive copy follows the set that serves it.",
		Example: "  selvedge machine sets",
		Args:    cobra.NoArgs,
	})
}

func (s setCommands) listSets(ctx context.Context, machines client.Machines, _ []string) error {
	list, err := setsOf(machines).List(ctx)
	if err != nil {
		return err
	}
	return s.app.print(list, func(w io.Writer) {
		if len(list) == 0 {
			fmt.Fprintln(w, singleMachine)
			return
		}
		sets := &table{head: []string{"SET", "STATE", "URL", "MACHINES", "DISK USED", "FREE DISK", "BUSY", "NOTE"}}
		scopes := &table{head: []string{"SET", "FABRIC", "SIZE", "NOTE"}}
		for _, set := range list {
			used, free, busy := "-", "-", "-"
			if set.State == client.SetUp && set.DiskBytes > 0 {
				used, free, busy = fmt.Sprintf("%d%%", 100-100*set.FreeBytes/set.DiskBytes), binarySize(set.FreeBytes), fmt.Sprintf("%.0f%%", 100*set.Busy)
			}
			if set.Draining {
				set.State += ", draining"
			}
			sets.add(set.Name, set.State, set.URL, fmt.Sprint(len(set.Machines)), used, free, busy, set.Detail)
			for _, scope := range set.Scopes {
				scopes.add(set.Name, scope.Tenant+"/"+scope.Fabric, binarySize(scope.Bytes), scopeNote(scope))
			}
		}
		sets.print(w)
		fmt.Fprintln(w)
		scopes.print(w)
	})
}

func scopeNote(scope client.SetScope) string {
	switch move := scope.Move; {
	case move != nil && move.WaitsFor != "":
		return fmt.Sprintf("waits to move to set %s: %s", move.To, move.WaitsFor)
	case move != nil:
		return fmt.Sprintf("moves to set %s: %s copied", move.To, binarySize(move.CopiedBytes))
	case scope.Passive:
		return "passive"
	}
	return scope.MoveError
}

func (s setCommands) moveScope(ctx context.Context, sets client.Sets, move client.FabricMove, name string) error {
	if s.cancel {
		if err := sets.CancelMove(ctx, move, s.set); err != nil {
			return err
		}
		return s.app.done(map[string]any{"cancelled": name, "set": s.set}, "%s is not moving to set %s", name, s.set)
	}
	if err := s.moveWithProgress(ctx, sets, move, s.set); err != nil {
		return err
	}
	return s.app.done(map[string]any{"moved": name, "set": s.set}, "set %s serves %s", s.set, name)
}

func (s setCommands) moveWithProgress(ctx context.Context, sets client.Sets, move client.FabricMove, set string) error {
	bar := &moveProgress{out: s.app.err}
	defer bar.close()
	return sets.Move(ctx, move, set, func(scope client.SetScope) { bar.show(scope.Move.CopiedBytes, scope.Bytes, scope.Move.WaitsFor) })
}

func (s setCommands) rebalanceCommand() *cobra.Command {
	c := s.withAction(s.rebalance, &cobra.Command{
		Use:   "rebalance",
		Short: "Even out the replica sets of the location now",
		Long: "Move fabrics, regions and shards between the replica sets, one at a time, as the location would after ten minutes.\n" +
			"If you interrupt the command, only the current move goes on.",
		Example: "  selvedge machine rebalance --dry-run",
		Args:    cobra.NoArgs,
	})
	c.Flags().BoolVar(&s.dryRun, "dry-run", false, "list the moves, and start none")
	return c
}

func (s setCommands) rebalance(ctx context.Context, machines client.Machines, _ []string) error {
	sets := setsOf(machines)
	moves, err := sets.Plan(ctx)
	for i := 0; err == nil && !s.dryRun && i < len(moves); i++ {
		m := moves[i]
		fmt.Fprintf(s.app.err, "%d of %d: moving %s/%s to set %s\n", i+1, len(moves), m.Tenant, m.Fabric, m.To)
		err = s.moveWithProgress(ctx, sets, m.FabricMove, m.To)
	}
	if err != nil {
		return err
	}
	return s.app.print(moves, func(w io.Writer) {
		if len(moves) == 0 {
			fmt.Fprintln(w, "nothing to move: the sets are even, or their fabrics are in use or would fill another disk beyond 80%")
			return
		}
		t := &table{head: []string{"FABRIC", "FROM", "TO", "SIZE", "REASON"}}
		for _, m := range moves {
			t.add(m.Tenant+"/"+m.Fabric, m.From, m.To, binarySize(m.Bytes), m.Reason)
		}
		t.print(w)
	})
}

func (s setCommands) drainSet(ctx context.Context, sets client.Sets) error {
	bar, total := &moveProgress{out: s.app.err}, int64(0)
	err := sets.Drain(ctx, s.set, func(left client.DrainProgress) {
		total = max(total, left.Bytes)
		bar.show(total-left.Bytes, total, left.WaitsFor)
	})
	if bar.close(); err != nil {
		return err
	}
	return s.app.done(map[string]any{"set": s.set, "draining": true}, "set %s is drained, and gets no new fabrics", s.set)
}

func (s setCommands) addSet(ctx context.Context, sets client.Sets) error {
	if err := sets.Undrain(ctx, s.set); err != nil {
		return err
	}
	return s.app.done(map[string]any{"set": s.set, "draining": false}, "set %s is in service; selvedge machine rebalance gives it its share now", s.set)
}

func (s setCommands) removeSet(ctx context.Context, sets client.Sets) error {
	if err := sets.Remove(ctx, s.set); err != nil {
		return err
	}
	return s.app.done(map[string]any{"removedSet": s.set}, "set %s is removed, and its machines stop: delete their data folders", s.set)
}

// moveProgress shows a bar, and each new reason for a wait on a line of its own.
type moveProgress struct {
	out      io.Writer
	bar      *progress.Bytes
	waitsFor string
}

func (p *moveProgress) show(copied, total int64, waitsFor string) {
	if waitsFor != "" && waitsFor != p.waitsFor {
		p.close()
		fmt.Fprintln(p.out, "waiting:", waitsFor)
	}
	if p.waitsFor = waitsFor; waitsFor != "" || total == 0 {
		return
	}
	if p.bar == nil {
		p.bar = progress.OfBytes(p.out, "copied")
	}
	p.bar.Set(copied, total)
}

func (p *moveProgress) close() {
	if p.bar != nil {
		p.bar.Close()
		p.bar = nil
	}
}
