package main

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/node"
)

// If a person (a data subject, in GDPR terms) is erased on Tuesday, restoring Monday's backup would bring their rows back. So a restore
// accepts lists of erasures, and repeats them. Each list covers one region: a partition of a fabric that only certain locations store.

// readErasures gives r the lists in some files.
func readErasures(warnings io.Writer, files []string, r *node.Restorer) error {
	r.Erasures = map[node.RegionName][]string{}
	for _, name := range files {
		f, err := os.Open(name)
		if err == nil {
			err = errors.Join(decodeErasures(warnings, f, r), f.Close())
		}
		if err != nil {
			return usagef("--erasures %s: %v; want the output of `selvedge erasures`", name, err)
		}
	}
	return nil
}

func decodeErasures(warnings io.Writer, from io.Reader, r *node.Restorer) error {
	for in, lists := json.NewDecoder(from), 0; ; lists++ {
		var list client.DroppedErasureList // the list of a live region lacks the additional fields
		switch err := in.Decode(&list); {
		case errors.Is(err, io.EOF) && lists > 0:
			return nil
		case errors.Is(err, io.EOF):
			return errors.New("the file is empty")
		case err != nil:
			return err
		case list.Tenant == "" || list.Fabric == "" || list.Region == "":
			return errors.New("a list lacks its tenant, fabric or region")
		}
		warnIfIncomplete(warnings, list)
		if err := addErasures(r, list); err != nil {
			return err
		}
	}
}

// addErasures skips subjects that have moved, because the backup may have their only copy.
func addErasures(r *node.Restorer, list client.DroppedErasureList) error {
	const hashBytes = 16
	name, closedMs := node.RegionName{Tenant: list.Tenant, Fabric: list.Fabric, Region: list.Region}, map[string]int64{}
	for i, subject := range list.Records {
		hash, err := hex.DecodeString(subject.Record)
		if err != nil || len(hash) != hashBytes {
			return fmt.Errorf("record %d of %s is not a hash of %d hexadecimal digits", i+1, name, 2*hashBytes)
		}
		if !subject.Moved {
			closedMs[hex.EncodeToString(hash)] = subject.Closed
		}
	}
	if len(list.Dropped) > 0 {
		r.Dropped = append(r.Dropped, node.DroppedErasures{RegionName: name, Creations: list.Dropped, ClosedMs: closedMs})
	} else {
		r.Erasures[name] = slices.AppendSeq(r.Erasures[name], maps.Keys(closedMs))
	}
	return nil
}

// droppedErasures fetches the lists of the dropped regions with some names, by default all.
func droppedErasures(ctx context.Context, warnings io.Writer, cluster *client.Client, names []string) ([]client.DroppedErasureList, error) {
	lists, err := client.Subjects{Client: cluster}.DroppedErasures(ctx)
	if hasCode(err, "route-not-found") {
		fmt.Fprintln(warnings, "warning: the version of this location cannot list the erasures of dropped regions: also use a list from before each drop")
	} else if err != nil {
		return nil, fmt.Errorf("erasures of dropped regions: %w", err)
	}
	lists = slices.DeleteFunc(lists, func(l client.DroppedErasureList) bool { return len(names) > 0 && !slices.Contains(names, l.Region) })
	for _, list := range lists {
		warnIfIncomplete(warnings, list)
	}
	return lists, nil
}

func warnIfIncomplete(w io.Writer, list client.DroppedErasureList) {
	if list.Problem != "" {
		fmt.Fprintf(w, "warning: the list of the dropped region %s may be incomplete: %s\n", list.Region, list.Problem)
	}
}

func hasCode(err error, code string) bool {
	refusal, ok := errors.AsType[*client.Error](err)
	return ok && refusal.Code == code
}

// reportErasures prints for each region whether its erasure list was applied, and returns the number of erased subjects by region.
// A region that will copy its data from other replicas (Rejoins) gets their erasures too, and needs no list. Any other region brings
// erased persons back, unless the restore knew the erasures after the backup.
func reportErasures(w io.Writer, lists map[node.RegionName][]string, regions []node.RestoredRegion) map[string]int {
	erased := map[string]int{}
	for _, g := range regions {
		reportDetached(w, g.String(), g.Detached)
		reportUndecided(w, g)
		switch {
		case g.Rejoins && g.ErasuresKnown:
			fmt.Fprintf(w, "warning: the list for %s is not used unless all members of the region were restored: it otherwise takes the data and erasures of a running one\n", g.RegionName)
		case g.Rejoins:
		case g.ErasuresKnown:
			erased[g.String()] = g.Erased
			fmt.Fprintf(w, "data subjects erased in %s: %d\n", g.RegionName, g.Erased)
		default:
			erased[g.String()] = g.Erased
			fmt.Fprintf(w, "warning: data subjects that were erased in %s after the backup are back: restore with --erasures, or erase them again\n", g.RegionName)
			if len(lists) > 0 {
				fmt.Fprintf(w, "warning: no list covers %s: add one that selvedge erasures has printed for its fabric\n", g.RegionName)
			}
		}
	}
	for name := range lists {
		if !slices.ContainsFunc(regions, func(g node.RestoredRegion) bool { return g.RegionName == name }) {
			fmt.Fprintf(w, "warning: the list for %s is not used except for references, because the backup does not have that region\n", name)
		}
	}
	return erased
}

// reportUndecided names the subjects that a restore has kept although they may be erased.
func reportUndecided(w io.Writer, g node.RestoredRegion) {
	var names []string
	for _, s := range g.Undecided {
		if s.Name != "" {
			names = append(names, s.Name)
		}
	}
	if others := len(g.Undecided) - len(names); others > 0 { // most are those of a later creation of the region
		names = append(names, fmt.Sprintf("%d without documents in the backup, whose hashes --output json prints", others))
	}
	if len(names) > 0 {
		fmt.Fprintf(w, "warning: these data subjects in %s are not erased, because the erased name in a list may have been another person's: %s; "+
			"after the start, run `selvedge erase` for each one that must go\n", g.RegionName, strings.Join(names, ", "))
	}
}

// undecidedSubjects returns the names of the undecided subjects by region, or the hashes of those without documents.
func undecidedSubjects(regions []node.RestoredRegion) map[string][]string {
	names := map[string][]string{}
	for _, g := range regions {
		for _, s := range g.Undecided {
			names[g.String()] = append(names[g.String()], cmp.Or(s.Name, s.Record))
		}
	}
	return names
}

// reportDetached prints what has become of the references of a region or collection to erased subjects of other regions.
func reportDetached(w io.Writer, name string, d node.Detached) {
	if d.Ended > 0 {
		fmt.Fprintf(w, "references of %s to erased subjects of other regions that were ended: %d\n", name, d.Ended)
	}
	if d.Refused > 0 {
		fmt.Fprintf(w, "warning: references of %s to erased subjects of other regions that cannot be set to null: %d; change or remove those rows\n", name, d.Refused)
	}
}
