package reshard

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
)

// keptMarks is more than one because the row of a mark can be removed.
const keptMarks = 4

func markOf(r row) string {
	sum := sha256.Sum256([]byte(r.storedKey))
	return hex.EncodeToString(sum[:12])
}

// export copies the rows that the source had when the feed began.
func (c *copier) export(ctx context.Context) error { return c.withFilesLast(ctx, c.exportRows) }

func (c *copier) exportRows(ctx context.Context) error {
	for !c.state.Exported {
		found, err := c.exportAfterMark(ctx)
		if err != nil {
			return err
		}
		c.state.Exported, c.state.Offset, c.state.Marks = found, 0, nil // without a mark, the next round starts at the first row
		if err := c.save(ctx); err != nil {
			return err
		}
	}
	return nil
}

// exportAfterMark copies the rows after the first mark that it finds, or all if the checkpoint has none.
func (c *copier) exportAfterMark(ctx context.Context) (found bool, err error) {
	total, err := c.client.Count(ctx, c.Source)
	if err != nil {
		return false, err
	}
	if found = len(c.state.Marks) == 0; !found {
		c.report("resuming after about %d rows", c.state.Offset)
	}
	bar := progress.OfRows(c.Progress, "copied", max(total-c.state.Offset, 0), false)
	defer bar.Close()
	offset := max(c.state.Offset-c.state.Offset/10-batchRows, 0) // removals move the marks towards the start
	var batch []row
	size := 0
	flush := func() error {
		var again []string // these exist after an interruption, or may have been corrected since the export began
		if err := c.insert(ctx, batch, func(r row, _ error) error { again = append(again, r.key); return nil }); err != nil {
			return err
		}
		if err := c.copyKeys(ctx, again); err != nil {
			return err
		}
		bar.Rows(int64(len(batch)))
		marks := append(c.state.Marks, markOf(batch[len(batch)-1]))
		c.state.Offset, c.state.Marks = offset, marks[max(len(marks)-keptMarks, 0):]
		batch, size = nil, 0
		return c.saveIfDue(ctx)
	}
	err = c.scan(ctx, c.Source, offset, func(r row) error {
		if offset++; !found {
			found = slices.Contains(c.state.Marks, markOf(r))
			return nil
		}
		if batch, size = append(batch, r), size+len(r.text); len(batch) < batchRows && size < batchBytes {
			return nil
		}
		return flush()
	})
	if err == nil && len(batch) > 0 {
		err = flush()
	}
	return found, err
}
