package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/selvedge-db/selvedge/client"
)

// maxWitnesses is how many requests may be in flight at once. Any of them may be the last to commit.
const maxWitnesses = 2

// witness identifies the last document that a request wrote. A restore from a backup loses the latest rows first, so a resumed
// import looks up the witnesses to detect such a loss.
type witness struct {
	Key  string `json:"key"`
	Rev  string `json:"rev"`
	Line int    `json:"line"`
}

// addWitness records the witness of an answered batch, if it has one.
func (s *importState) addWitness(rows []indexedRow) {
	for i := range slices.Backward(rows) {
		if w := rows[i].lastWritten; w != nil {
			s.Witnesses = append(s.Witnesses[max(0, len(s.Witnesses)+1-maxWitnesses):], *w)
			return
		}
	}
}

// checkImported refuses to resume if the collection has lost rows that the state counts as imported. coll is nil if the
// collection is missing. For a new import into a time series it records s.InitialCount.
func (s *importState) checkImported(ctx context.Context, c *client.Client, coll *client.Collection, o *importFlags, warnings io.Writer) (err error) {
	if !s.resumed && coll != nil && coll.Timeseries != nil {
		s.InitialCount, _ = c.Count(ctx, o.to) // after an error the count is 0, which only weakens findLoss
	}
	if !s.resumed || s.Imported == 0 || coll != nil && coll.Stream { // messages expire, and have no keys
		return nil
	}
	loss := "does not exist"
	if coll != nil {
		loss, err = s.findLoss(ctx, c, o.overwrite)
	}
	switch {
	case client.StatusOf(err) == http.StatusForbidden:
		fmt.Fprintf(warnings, "warning: no permission to read %s: cannot verify that the %d imported rows are still there\n", o.to, s.Imported)
	case err != nil:
		return fmt.Errorf("check the rows that were imported: %w", err)
	case loss != "" && !o.force:
		return advise(fmt.Errorf("cannot resume, because the collection %s %s: this location has not received the rows yet, "+
			"or it was restored from an older backup, or documents were removed", o.to, loss),
			"if another location has the rows, run `selvedge status --wait` and resume again; "+
				"if they are gone, remove %s and what is left of the imported rows to start again, or continue without them using --resume --force", s.file)
	}
	return nil
}

// findLoss describes the imported data that the collection lacks, or returns "". Points of a time series have no keys, and
// state files of earlier versions have no witnesses, so in both cases it compares counts.
func (s *importState) findLoss(ctx context.Context, c *client.Client, overwrite bool) (string, error) {
	if len(s.Witnesses) == 0 && !overwrite {
		count, err := c.Count(ctx, s.Target.Collection)
		if err != nil || count >= s.InitialCount+s.Imported {
			return "", err
		}
		return fmt.Sprintf("has %d documents instead of %d", count, s.InitialCount+s.Imported), nil
	}
	for _, w := range s.Witnesses {
		meta, err := c.Get(ctx, s.Target.Collection, w.Key, nil)
		if err != nil && !client.IsNotFound(err) {
			return "", err
		}
		if err != nil || isOlderRev(meta.Rev, w.Rev) {
			return fmt.Sprintf("lacks the row of line %d", w.Line), nil
		}
	}
	return "", nil
}

// isOlderRev reports whether rev was written before other. A decoded revision begins with a big-endian timestamp.
func isOlderRev(rev, other string) bool {
	const timeBytes = 8
	a, _ := base64.RawURLEncoding.DecodeString(rev)
	b, _ := base64.RawURLEncoding.DecodeString(other)
	return len(a) > timeBytes && len(b) > timeBytes && bytes.Compare(a[:timeBytes], b[:timeBytes]) < 0
}
