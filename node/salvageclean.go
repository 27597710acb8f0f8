package node

import (
	"bufio"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/points"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// salvageFilePrefix returns the name prefix of a fabric's salvage files, which preserve unreplicated data when its local copy is deleted.
func salvageFilePrefix(id string) string {
	return salvagePrefix + strings.NewReplacer(":", "-", "/", "-").Replace(id) + "-"
}

// cleaningSuffix marks the next version of a salvage file while it is written.
const cleaningSuffix = ".cleaning"

// cleanSalvageFiles rewrites the salvage files of a region without the data of the persons (data subjects) in r.Subjects. Calls
// for one folder must not overlap.
func cleanSalvageFiles(fs disk.FS, folder string, r machine.PurgeRequest) error {
	names, err := fs.List(folder)
	if err != nil || len(r.Subjects) == 0 {
		return err
	}
	slices.Sort(names)
	for _, name := range slices.Backward(names) { // a leftover .cleaning file is removed before its original is rewritten
		path := fs.PathJoin(folder, name)
		switch {
		case !strings.HasPrefix(name, salvageFilePrefix(r.FabricID)):
		case strings.HasSuffix(name, cleaningSuffix):
			err = fs.Remove(path)
		default:
			err = salvageCleaner{fs, fabric.Erasure{Subjects: r.Subjects}.SubjectSet(r.Region), strings.HasSuffix(name, ".jsonl")}.cleanFile(path)
		}
		if err != nil {
			return fmt.Errorf("clean %s: %w", name, err)
		}
	}
	return disk.SyncDir(fs, folder)
}

// salvageCleaner removes the data of erased or moved persons (data subjects) from a salvage file; see salvage.go.
type salvageCleaner struct {
	fs       disk.FS
	subjects *fabric.SubjectSet
	finished bool // false if a salvageWriter may still be writing the file. A file in progress has no purged subject's data, and must not be replaced
}

func (c salvageCleaner) cleanFile(path string) error {
	if changed, err := c.copyCleaned(path, io.Discard); err != nil || !changed {
		return err
	}
	next, err := c.fs.Create(path+cleaningSuffix, "selvedge-salvage")
	if err != nil {
		return err
	}
	out := bufio.NewWriter(next)
	_, err = c.copyCleaned(path, out)
	if err = errors.Join(err, out.Flush(), next.Sync(), next.Close()); err != nil {
		return err
	}
	return c.fs.Rename(path+cleaningSuffix, path)
}

func (c salvageCleaner) copyCleaned(path string, out io.Writer) (changed bool, err error) {
	f, err := c.fs.Open(path)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	for in := bufio.NewReader(f); ; {
		line, err := in.ReadBytes('\n')
		if err != nil && !errors.Is(err, io.EOF) {
			return false, err
		}
		if len(line) == 0 {
			return changed, nil
		}
		kept, err := c.cleanLine(line)
		if changed = changed || !slices.Equal(kept, line); err == nil {
			_, err = out.Write(kept)
		}
		if err != nil {
			return false, err
		}
	}
}

// cleanLine returns the line without the subjects' data, or nil if nothing remains.
func (c salvageCleaner) cleanLine(line []byte) ([]byte, error) {
	var entry salvagedEntry
	if json.Unmarshal(line, &entry) != nil { // truncated by a crash
		if c.subjects.NamedIn(line) != "" {
			return nil, nil
		}
		return line, nil
	}
	all, changed := entry.Changes, false
	entry.Changes = nil
	for _, ch := range all {
		size := len(ch.Value)
		keep, err := c.cleanChange(&ch)
		if err != nil {
			return nil, err
		}
		if changed = changed || !keep || len(ch.Value) != size; keep {
			entry.Changes = append(entry.Changes, ch)
		}
	}
	switch {
	case !changed:
		return line, nil
	case len(entry.Changes) == 0:
		return nil, nil
	}
	line, err := json.Marshal(entry)
	return append(line, '\n'), err
}

// cleanChange removes the subjects' messages and time-series points from a change, and reports whether the rest stays.
func (c salvageCleaner) cleanChange(ch *salvagedChange) (keep bool, err error) {
	var items []json.RawMessage
	// A change that is not a list of messages or points stays or goes as a whole. It goes if its key or text names a subject, or if it
	// is the stored result of an idempotent function call in a finished file.
	if listed := ch.Kind == codec.Messages.String() || ch.Kind == codec.Points.String(); !listed || json.Unmarshal(ch.Value, &items) != nil {
		isReply := c.finished && ch.Collection == reserved.FunctionReplies
		return !isReply && c.subjects.OfCopy(ch.Key, ch.Value) == "", nil
	}
	if len(items) == 1 && items[0][0] == '"' {
		return c.cleanUndeclaredPoints(ch, items[0])
	}
	all := len(items)
	items = slices.DeleteFunc(items, func(item json.RawMessage) bool {
		var message struct{ Key string }
		if ch.Kind == codec.Messages.String() {
			_ = json.Unmarshal(item, &message) // without a key, the text decides
		}
		return c.subjects.OfCopy(message.Key, item) != ""
	})
	if len(items) < all {
		ch.Value, err = json.Marshal(items)
	}
	return len(items) > 0, err
}

// cleanUndeclaredPoints is cleanChange for the points of a dropped time series, which the file stores as one hex-encoded batch.
func (c salvageCleaner) cleanUndeclaredPoints(ch *salvagedChange, quoted []byte) (keep bool, err error) {
	batch, err := hex.DecodeString(strings.Trim(string(quoted), `"`))
	if err != nil {
		return false, err
	}
	// Reuse the store's eraser on this one batch, under a dummy key. It returns a put if it shortens the batch, and a deletion if no point remains.
	key, _ := points.ArrivalKey(layout.Keys{}, 0, 0, clock.Stamp{}, 0)
	eraser := points.NewEraser(memory.New(memory.Options{}), points.Space(layout.Keys{}, 0, 0), func(text string) bool { return c.subjects.OfKey(text) != "" })
	if err := eraser.Visit(key, batch); err != nil {
		return false, err
	}
	round, err := eraser.Finish()
	if err != nil {
		return false, err
	}
	for _, put := range round.Puts {
		ch.Value = fmt.Appendf(nil, `["%x"]`, put.Value)
	}
	return len(round.Deletes) == 0, nil
}
