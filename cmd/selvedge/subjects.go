package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/region"
)

// subjectCommands are the commands that move and erase the data of one person (a data subject, as in the GDPR), with their flags. The
// subject eu:ana owns the rows filed under that name in the region eu: a partition of the fabric that only some locations, its
// members, store.
//
// An erasure removes the rows and "closes" the name, so that it cannot be used again. Copies remain in each member's retained log (the
// history) and files until the member purges them. The receipt of the erasure lists which members have done so.
type subjectCommands struct {
	app            *app
	subjects       client.Subjects
	targetRegion   string // for move
	cancel         bool   // for move
	purgeNow, wait bool
	confirm        confirmation
	lastProgress   string // the line that printProgress printed last
}

func (s *subjectCommands) commands() []*cobra.Command {
	move := s.withAction(s.move, &cobra.Command{Use: "move SUBJECT", Short: "Move a data subject to another region", Args: cobra.ExactArgs(1),
		Long: "Move the rows of a data subject to another region, and print its new name. The move continues if the command is\n" +
			"interrupted; repeat the command to wait for it.",
		Example: "  selvedge move eu:ana --to us"})
	move.Flags().StringVar(&s.targetRegion, "to", "", "the target region")
	move.Flags().BoolVar(&s.cancel, "cancel", false, "give up a move that is under way")
	erase := s.withAction(s.erase, &cobra.Command{Use: "erase SUBJECT", Short: "Erase a data subject and print the receipt", Args: cobra.ExactArgs(1),
		Long: "Remove the documents, messages and points of a data subject, and block its name permanently. The members purge their files\n" +
			"when the retained history expires. Repeat the command until the receipt is complete, or use --wait.",
		Example: "  selvedge erase eu:ana\n  selvedge erase eu:ana --now --wait"})
	erase.Flags().BoolVar(&s.purgeNow, "now", false, "truncate the history of the regions instead of waiting for it to expire")
	erase.Flags().BoolVar(&s.wait, "wait", false, "wait until the receipt is complete")
	list := s.withAction(s.printErasures, &cobra.Command{Use: "erasures [REGION...]", Short: "Export the list of erased and moved data subjects", Args: cobra.ArbitraryArgs,
		Long:    "Print the hashes of the closed names of some or all regions, as one line of JSON for each region, including dropped ones. A restore applies this list.",
		Example: "  selvedge erasures --fabric shop > erasures.jsonl"})
	return []*cobra.Command{move, s.confirm.flag(erase), list}
}

// withAction makes c connect to the server and then call run.
func (s *subjectCommands) withAction(run func(context.Context, []string) error, c *cobra.Command) *cobra.Command {
	c.RunE = func(cmd *cobra.Command, args []string) error {
		connected, err := s.app.connect(true)
		if err != nil {
			return err
		}
		s.subjects = client.Subjects{Client: connected, OnMove: s.reportMove, OnReceipt: s.reportReceipt}
		return run(cmd.Context(), args)
	}
	return s.app.withClientFlags(c)
}

func checkSubjectName(name string) error {
	if subject, ok := region.SubjectOf(name); !ok || subject != name {
		return usagef("%q is not a data subject: give the first two parts of a regional key, such as %s", name,
			cmp.Or(subject, "eu:ana, or of a sharded row's _key as selvedge get shows it, such as s1of3:ana"))
	}
	return nil
}

func (s *subjectCommands) printProgress(line string) {
	if line != s.lastProgress {
		fmt.Fprintln(s.app.err, plain([]string{line})[0])
	}
	s.lastProgress = line
}

func (s *subjectCommands) reportMove(p client.MoveProgress) {
	line := "moving: " + cmp.Or(p.Problem, "waiting for region "+s.targetRegion)
	if p.MovedTo != "" && p.Problem == "" {
		line = "moving: removing the rows from the source"
	} else if p.Rows > 0 {
		line += fmt.Sprintf(" (rows copied: %d)", p.Rows)
	}
	s.printProgress(line)
}

func (s *subjectCommands) move(ctx context.Context, args []string) error {
	if err := checkSubjectName(args[0]); err != nil {
		return err
	}
	if s.targetRegion == "" {
		return usagef("name the target region with --to")
	}
	if s.cancel {
		return s.cancelMove(ctx, args[0])
	}
	name, err := s.subjects.Move(ctx, args[0], s.targetRegion)
	if err != nil {
		return fmt.Errorf("moving %s: %w", args[0], err)
	}
	return s.app.print(map[string]any{"subject": args[0], "movedTo": name}, func(w io.Writer) { fmt.Fprintln(w, name) })
}

func (s *subjectCommands) cancelMove(ctx context.Context, subject string) error {
	switch name, err := s.subjects.CancelMove(ctx, subject, s.targetRegion); {
	case err != nil:
		return fmt.Errorf("cancelling the move of %s: %w", subject, err)
	case name != "":
		return fmt.Errorf("%s has already moved: to undo that, move %s back", subject, name)
	}
	return s.app.print(map[string]any{"subject": subject, "cancelled": true}, func(w io.Writer) { fmt.Fprintln(w, subject, "stays in its region") })
}

// historyHint explains why an erasure takes long.
const historyHint = "Members purge their files when the retained history expires (24 hours by default); --now truncates it."

func (s *subjectCommands) reportReceipt(r client.ErasureReceipt) {
	if s.lastProgress == "" && !s.purgeNow {
		s.printProgress(historyHint)
	}
	var parts []string
	for _, p := range r.Regions {
		text := p.Region + ": " + p.State
		if detail := cmp.Or(p.Problem, strings.Join(p.Waiting, ", ")); detail != "" {
			text += " (" + detail + ")"
		}
		parts = append(parts, text)
	}
	s.printProgress(strings.Join(parts, "; "))
}

func (s *subjectCommands) erase(ctx context.Context, args []string) error {
	if err := checkSubjectName(args[0]); err != nil {
		return err
	}
	if err := s.confirm.ask(ctx, s.app, "Erase all data of "+args[0]+"? The name can never be used again."); err != nil {
		return err
	}
	erase := s.subjects.Erase
	if s.wait {
		erase = s.subjects.AwaitErasure
	}
	receipt, err := erase(ctx, args[0], s.purgeNow)
	if err != nil {
		return fmt.Errorf("erasing %s: %w", args[0], err)
	}
	found := len(receipt.Regions) == 0
	for _, part := range receipt.Regions { // a region whose pipelines read the subject's has a part too
		found = found || part.Documents > 0 || part.Problem != ""
	}
	if !found {
		s.printProgress("warning: " + args[0] + " had no documents; unless it had only messages or points, check the spelling")
	}
	return s.app.print(receipt, func(w io.Writer) { s.printReceipt(w, receipt) })
}

// printReceipt shows which locations have purged the subject. RECORD is the hash that stands for the erased name.
func (s *subjectCommands) printReceipt(w io.Writer, r client.ErasureReceipt) {
	t := &table{head: []string{"REGION", "RECORD", "LOCATION", "STATE"}}
	documents := 0
	for _, p := range r.Regions {
		documents += p.Documents
		for _, c := range p.Confirmations {
			t.add(p.Region, p.Record, c.Location, "purged at "+time.UnixMilli(c.At).UTC().Format(time.RFC3339))
		}
		for _, location := range p.Waiting {
			t.add(p.Region, p.Record, location, p.State)
		}
		for _, location := range p.Evicted {
			t.add(p.Region, p.Record, location, "a former member: stop it, and check its disks yourself")
		}
		for _, name := range p.RemovedMachines {
			t.add(p.Region, p.Record, name, "a removed machine: check its disks yourself")
		}
		if p.Problem != "" || len(p.Confirmations)+len(p.Waiting) == 0 {
			t.add(p.Region, p.Record, "-", cmp.Or(p.Problem, p.State))
		}
	}
	t.print(w)
	fmt.Fprintf(w, "Documents of the subject: %d\n", documents)
	if r.Complete {
		fmt.Fprintln(w, "The receipt is complete.")
		return
	}
	fmt.Fprintln(w, "The receipt is not complete: repeat the command, or add --wait.")
	if !s.purgeNow {
		fmt.Fprintln(w, historyHint)
	}
}

// printErasures prints the erasure lists of the named regions, by default all. A restore applies them, so that an old backup does not
// bring erased data back. If one region fails, nothing is printed, so that a restore cannot get a partial list.
func (s *subjectCommands) printErasures(ctx context.Context, names []string) error {
	dropped, err := droppedErasures(ctx, s.app.err, s.subjects.Client, names)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		regions, err := s.subjects.Client.Regions().List(ctx)
		if err != nil {
			return fmt.Errorf("regions: %w", err)
		}
		for _, r := range regions {
			names = append(names, r.Name)
		}
	}
	if len(names)+len(dropped) == 0 {
		return usagef("the fabric has no regions: name another with --fabric")
	}
	var lines []byte
	for _, name := range names {
		list, err := s.subjects.Erasures(ctx, name)
		if hasCode(err, "region-not-found") && slices.ContainsFunc(dropped, func(l client.DroppedErasureList) bool { return l.Region == name }) {
			continue
		} else if err != nil {
			return fmt.Errorf("erasures of region %s: %w", name, err)
		}
		line, _ := json.Marshal(list) // strings, numbers and booleans always encode
		lines = append(append(lines, line...), '\n')
	}
	for _, list := range dropped {
		line, _ := json.Marshal(list)
		lines = append(append(lines, line...), '\n')
	}
	_, err = s.app.data().Write(lines)
	return err
}
