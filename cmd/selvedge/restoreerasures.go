package main

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/selvedge-db/selvedge/node"
)

// If a person (a data subject, in GDPR terms) is erased on Tuesday, restoring Monday's backup would bring their rows back. So a restore
// accepts lists of erasures, and repeats them. Each list covers one region: a partition of a fabric that only certain locations store.

// erasureList holds the fields of the reply to GET /regions/{region}/erasures that a restore needs. Each record is the hashed
// name of a person whose rows were erased or moved to another region.
type erasureList struct {
	Tenant, Fabric, Region string
	Result                 []struct {
		Record string
		Moved  bool
	}
}

// readErasures reads files that each have one or more lists. It skips subjects that have moved, because the backup may have their only copy.
func readErasures(files []string) (map[node.RegionName][]string, error) {
	erasures := map[node.RegionName][]string{}
	for _, name := range files {
		f, err := os.Open(name)
		if err == nil {
			err = errors.Join(decodeErasures(f, erasures), f.Close())
		}
		if err != nil {
			return nil, usagef("--erasures %s: %v; want the output of `selvedge erasures`", name, err)
		}
	}
	return erasures, nil
}

func decodeErasures(from io.Reader, erasures map[node.RegionName][]string) error {
	const hashBytes = 16
	for in, lists := json.NewDecoder(from), 0; ; lists++ {
		var list erasureList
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
		name := node.RegionName{Tenant: list.Tenant, Fabric: list.Fabric, Region: list.Region}
		hashes := erasures[name]
		for i, subject := range list.Result {
			hash, err := hex.DecodeString(subject.Record)
			if err != nil || len(hash) != hashBytes {
				return fmt.Errorf("record %d of %s is not a hash of %d hexadecimal digits", i+1, name, 2*hashBytes)
			}
			if !subject.Moved {
				hashes = append(hashes, hex.EncodeToString(hash))
			}
		}
		erasures[name] = hashes
	}
}

// reportErasures prints for each region whether its erasure list was applied, and returns the number of erased subjects by region.
// A region that will copy its data from other replicas (Rejoins) gets their erasures too, and needs no list. Any other region brings
// erased persons back, unless the restore knew the erasures after the backup.
func reportErasures(w io.Writer, lists map[node.RegionName][]string, regions []node.RestoredRegion) map[string]int {
	erased := map[string]int{}
	for _, g := range regions {
		reportDetached(w, g.String(), g.Detached)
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
				fmt.Fprintf(w, "warning: no list covers %s: if it was dropped, add a list from before that, or drop it again\n", g.RegionName)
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

// reportDetached prints what has become of the references of a region or collection to erased subjects of other regions.
func reportDetached(w io.Writer, name string, d node.Detached) {
	if d.Ended > 0 {
		fmt.Fprintf(w, "references of %s to erased subjects of other regions that were ended: %d\n", name, d.Ended)
	}
	if d.Refused > 0 {
		fmt.Fprintf(w, "warning: references of %s to erased subjects of other regions that cannot be set to null: %d; change or remove those rows\n", name, d.Refused)
	}
}
