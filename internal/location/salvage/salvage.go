// Package salvage writes the files in which a location saves what only its copy of a fabric may have, before it deletes that copy. It also
// removes erased data subjects from them. A file has its final name only once it is durable.
package salvage

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/election"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/region"
)

// HoldsLocalUserData reports whether a collection is unreplicated, and neither internal nor a materialized view.
func HoldsLocalUserData(c *fabric.Collection) bool { return c.Local && !c.System && !c.Derived }

// Extent says what a salvage file has besides the documents of local collections.
type Extent struct {
	After clock.Time // this location's log entries after this time
	NoLog bool       // none of those
	Whole bool       // the documents, points and messages of all collections
}

// salvagedEntry is one line of a salvage file.
type salvagedEntry struct {
	Stamp   string           `json:"stamp"`
	Changes []salvagedChange `json:"changes"`
}

// salvagedChange is one CRDT operation on a document, or one change of another kind, such as a batch of stream messages.
type salvagedChange struct {
	Collection string          `json:"collection,omitempty"`
	Key        string          `json:"key,omitempty"`
	Kind       string          `json:"kind"`
	Path       string          `json:"path,omitempty"`
	Value      json.RawMessage `json:"value,omitempty"`
	Number     int64           `json:"number,omitempty"`
}

// Writer writes a salvage file: one line of JSON for each log entry or local document, with its commit timestamp. It
// creates no file if there is nothing to save.
type Writer struct {
	fs    disk.FS
	Path  string
	file  disk.File
	out   *bufio.Writer
	Count int
	// hasSubjects says that the fabric is a region, or has collections in regions.
	hasSubjects bool
}

// NewWriter returns the writer of a file, for a copy of the fabric or region with a name.
func NewWriter(fs disk.FS, path, scope string, core *fabric.Core) *Writer {
	_, regionName := region.SplitFabric(scope)
	return &Writer{fs: fs, Path: path, hasSubjects: regionName != "" || mayHaveRegions(core)}
}

// Write gives the file its final name once it is durable.
func (s *Writer) Write(f *fabric.Fabric, extent Extent) error {
	var err error
	if !extent.NoLog {
		err = f.OwnLog(extent.After, func(stamp clock.Stamp, changes []codec.Change) error {
			// Skip the database's own steps in erasing or relocating a person's data: the remaining locations repeat them.
			if fabric.WritesSubjectRecord(changes) {
				return nil
			}
			return s.addEntry(f.Core(), stamp, changes)
		})
	}
	if err == nil {
		err = s.AddDocuments(f.View(), extent.Whole)
	}
	return s.Finish(err)
}

// Finish closes the file. Unless writing has failed with err, it makes the file durable under its final name.
func (s *Writer) Finish(err error) error {
	if s.file == nil {
		return err
	}
	if err == nil {
		err = s.out.Flush()
	}
	if err == nil {
		err = s.file.Sync()
	}
	if err = errors.Join(err, s.file.Close()); err != nil {
		return errors.Join(err, s.fs.Remove(s.Path+".new")) // each attempt has a new name, and would leave another
	}
	if err := s.fs.Rename(s.Path+".new", s.Path); err != nil {
		return err
	}
	return disk.SyncDir(s.fs, s.fs.PathDir(s.Path))
}

// AddDocuments adds the documents of local collections, or those of all that are not derived from others, with their definitions.
func (s *Writer) AddDocuments(v *fabric.View, all bool) (err error) {
	defer func() { err = errors.Join(err, v.Close()) }()
	for _, c := range v.Collections() {
		if c.Derived || !all && !HoldsLocalUserData(&c) {
			continue
		}
		var failed error
		err := v.Each(c.Name, "", false, func(d fabric.Document) bool {
			failed = s.add(d.Stamp, []salvagedChange{salvagedDocument(&c, d)})
			return failed == nil
		})
		if err = errors.Join(err, failed); err != nil {
			return err
		}
	}
	if !all || s.Count == 0 {
		return nil
	}
	var failed error
	err = v.EachDefinition(func(d fabric.Document) bool {
		failed = s.add(d.Stamp, []salvagedChange{{Collection: d.Collection, Key: d.Key, Kind: crdt.OpInsert.String(), Value: d.Text}})
		return failed == nil
	})
	return errors.Join(err, failed)
}

// salvagedDocument gives a point or a message the form that it has in a log entry.
func salvagedDocument(c *fabric.Collection, d fabric.Document) salvagedChange {
	switch {
	case c.Series != nil:
		return salvagedChange{Collection: c.Name, Kind: codec.Points.String(), Value: fmt.Appendf(nil, "[%s]", d.Text)}
	case c.Stream != nil:
		return salvagedChange{Collection: c.Name, Kind: codec.Messages.String(), Value: fmt.Appendf(nil, "[%s]", d.Text)}
	}
	return salvagedChange{Collection: c.Name, Key: d.Key, Kind: crdt.OpInsert.String(), Value: d.Text}
}

func (s *Writer) add(stamp clock.Stamp, changes []salvagedChange) error {
	line, err := json.Marshal(salvagedEntry{Stamp: stamp.String(), Changes: changes})
	if err != nil {
		return err
	}
	if s.file == nil {
		if s.file, err = s.fs.Create(s.Path+".new", "selvedge-salvage"); err != nil {
			return err
		}
		s.out = bufio.NewWriter(s.file)
	}
	s.Count++
	_, err = s.out.Write(append(line, '\n'))
	return err
}

// AddLogs adds the entries of a copy's logs after some positions. whole is false if some were trimmed.
func (s *Writer) AddLogs(core *fabric.Core, of election.Copy, after clock.Vector) (whole bool, _ error) {
	whole = true
	for _, l := range of.Logs {
		complete, err := core.EachEntry(l.Origin, after.At(l.Origin), func(stamp clock.Stamp, changes []codec.Change) error {
			if stamp.Time > l.Head || fabric.WritesSubjectRecord(changes) || !holdsWrites(changes) { // see Writer.write
				return nil
			}
			return s.addEntry(core, stamp, changes)
		})
		if err != nil {
			return false, fmt.Errorf("the log of %s: %w", l.Location, err)
		}
		whole = whole && (complete || after.At(l.Origin) >= l.Head)
	}
	return whole, nil
}

func holdsWrites(changes []codec.Change) bool {
	for _, ch := range changes {
		if ch.Kind != codec.Member && ch.Kind != codec.Mark {
			return true
		}
	}
	return false
}
