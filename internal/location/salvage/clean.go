package salvage

import (
	"bufio"
	"cmp"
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
	"github.com/selvedge-db/selvedge/internal/location/datafolder"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// Before a location deletes its copy of a fabric, as after its removal by force, it saves the data that may exist nowhere else to
// a salvage file for the operator (salvage.go). Each line is a JSON object with a list of changes.
//
// When a person (a data subject, as in the GDPR) is later erased, or moved to another geo-partition (region), their data must
// vanish from these files too. It is recognized by the subject's name, a key prefix such as eu:ana.

// FilePrefix returns the name prefix of a fabric's salvage files.
func FilePrefix(id string) string {
	return datafolder.SalvagePrefix + strings.NewReplacer(":", "-", "/", "-").Replace(id) + "-"
}

// cleaningSuffix marks the next version of a salvage file while it is written.
const cleaningSuffix = ".cleaning"

// CleanFiles rewrites the salvage files of a region without the data of r.Subjects. Calls for one folder must not overlap.
func CleanFiles(fs disk.FS, folder string, r machine.PurgeRequest) error {
	names, err := fs.List(folder)
	if err != nil || len(r.Subjects) == 0 && !r.NoSalvage {
		return err
	}
	slices.Sort(names)
	var unclear error
	isErased := func(hash string) bool { return !slices.Contains(r.Moved, hash) }
	for _, name := range slices.Backward(names) { // a leftover .cleaning file is removed before its original is rewritten
		path := fs.PathJoin(folder, name)
		switch {
		case !strings.HasPrefix(name, FilePrefix(r.FabricID)):
		case strings.HasSuffix(name, cleaningSuffix):
			err = fs.Remove(path)
		case r.NoSalvage:
			return fmt.Errorf("the salvage file %s may have data of erased subjects: take what you need from it, and delete it", name)
		default:
			c := &salvageCleaner{fs: fs, finished: strings.HasSuffix(name, ".jsonl"),
				subjects: fabric.Erasure{Subjects: r.Subjects}.SubjectSet(r.Region).InShard(isErased, r.FollowsBareKeys),
				words:    fabric.Erasure{Subjects: r.Subjects}.SubjectSet(r.Region).InShard(isErased, false)}
			if err = c.cleanFile(path); c.hasUnclear && !r.KeepsUnclear {
				unclear = fmt.Errorf("the salvage file %s has messages or points that can be an erased subject's or another's: take what you need from it, and delete it", name)
			}
		}
		if err != nil {
			return fmt.Errorf("clean %s: %w", name, err)
		}
	}
	return cmp.Or(disk.SyncDir(fs, folder), unclear)
}

// salvageCleaner removes the data of some subjects from one salvage file.
type salvageCleaner struct {
	fs       disk.FS
	subjects *fabric.SubjectSet
	// words has the same subjects, for texts that need not be keys: the file does not say by which field a series is sharded.
	words *fabric.SubjectSet
	// hasUnclear says that something stays that may be their data.
	hasUnclear bool
	// finished is false if a Writer may still be writing the file. A file in progress must not be replaced. It has no data of
	// these subjects, so cleaning leaves it alone as long as it drops nothing else; see cleanChange.
	finished bool
}

// cleanFile replaces the file atomically, if a dry run finds something to remove.
func (c *salvageCleaner) cleanFile(path string) error {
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

func (c *salvageCleaner) copyCleaned(path string, out io.Writer) (changed bool, err error) {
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
		if unclear := len(c.subjects.TakeUnclear()) + len(c.words.TakeUnclear()); unclear > 0 && kept != nil {
			c.hasUnclear = true
		}
		if changed = changed || !slices.Equal(kept, line); err == nil {
			_, err = out.Write(kept)
		}
		if err != nil {
			return false, err
		}
	}
}

// cleanLine returns the line without the subjects' data, or nil if nothing remains.
func (c *salvageCleaner) cleanLine(line []byte) ([]byte, error) {
	var entry salvagedEntry
	if json.Unmarshal(line, &entry) != nil { // truncated by a crash
		isSubjectKey := func(text string) bool {
			return cmp.Or(c.subjects.OfDocumentKey(text), c.words.OfShardKey(text)) != ""
		} // a chunk has only the hash of the name
		if c.subjects.NamedIn(line) != "" || slices.ContainsFunc(strings.Split(string(line), `"`), isSubjectKey) {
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
func (c *salvageCleaner) cleanChange(ch *salvagedChange) (keep bool, err error) {
	var items []json.RawMessage
	// Anything but a list of stream messages or points stays or goes as a whole.
	if listed := ch.Kind == codec.Messages.String() || ch.Kind == codec.Points.String(); !listed || json.Unmarshal(ch.Value, &items) != nil {
		// The results of server-side functions, stored for idempotent retries, go from a finished file even if they name no subject.
		isReply := c.finished && (ch.Collection == reserved.FunctionReplies || ch.Collection == reserved.Devices)
		return !isReply && !c.isSubjectData(ch.Key, ch.Value) && c.subjects.OfShardRetained(ch.Collection, ch.Key) == "", nil
	}
	if isHexBatch := len(items) == 1 && items[0][0] == '"'; isHexBatch {
		return c.cleanUndeclaredPoints(ch, items[0])
	}
	all := len(items)
	items = slices.DeleteFunc(items, func(item json.RawMessage) bool {
		if ch.Kind == codec.Points.String() {
			point, _ := value.Parse(item, value.DefaultLimits)
			return c.isSubjectData("", item) || slices.ContainsFunc(point.Members(), func(m value.Member) bool { return c.words.OfShardKey(m.Value.Str()) != "" })
		}
		return c.isSubjectMessage(item)
	})
	if len(items) < all {
		ch.Value, err = json.Marshal(items)
	}
	return len(items) > 0, err
}

// isSubjectMessage reports whether a message is certainly one of the subjects'.
func (c *salvageCleaner) isSubjectMessage(item json.RawMessage) bool {
	var message struct {
		Key     string
		Payload json.RawMessage
	}
	_ = json.Unmarshal(item, &message) // without a key, the text decides
	m := &codec.Message{Key: []byte(message.Key), Payload: message.Payload}
	if c.isSubjectData(message.Key, item) || c.subjects.OfShardMessage(m, false) != "" {
		return true
	}
	if c.subjects.OfShardMessage(m, true) != "" { // the file does not say whether it is a fault or a request
		c.hasUnclear = true
	}
	return false
}

// isSubjectData reports whether the key belongs to one of the subjects or, if it is no person's key, whether the text names one.
func (c *salvageCleaner) isSubjectData(key string, text []byte) bool {
	return c.subjects.OfCopy(key, text) != ""
}

// cleanUndeclaredPoints is cleanChange for the points of a dropped time series, which the file stores as one hex-encoded batch.
func (c *salvageCleaner) cleanUndeclaredPoints(ch *salvagedChange, quoted []byte) (keep bool, err error) {
	batch, err := hex.DecodeString(strings.Trim(string(quoted), `"`))
	if err != nil {
		return false, err
	}
	// Reuse the store's eraser on this one batch, under a dummy key. It returns a put if it shortens the batch, and a deletion if no point remains.
	key, _ := points.ArrivalKey(layout.Keys{}, 0, 0, clock.Stamp{}, 0)
	isSubjectKey := func(_ int, text string) bool {
		return cmp.Or(c.subjects.OfKey(text), c.words.OfShardKey(text)) != ""
	}
	eraser := points.NewEraser(memory.New(memory.Options{}), points.Space(layout.Keys{}, 0, 0), isSubjectKey)
	if err := eraser.Visit(key, batch); err != nil {
		return false, err
	}
	edits, err := eraser.Finish()
	if err != nil {
		return false, err
	}
	for _, put := range edits.Puts {
		ch.Value = fmt.Appendf(nil, `["%x"]`, put.Value)
	}
	return len(edits.Deletes) == 0, nil
}
