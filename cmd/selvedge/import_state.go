package main

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/selvedge-db/selvedge/rowfile"
)

// `selvedge import` sends the rows of a file in batches, and saves its progress so that --resume can continue after a failure. The user may
// have corrected the file in between, so the state has hashes by which the imported rows are recognized.

// stateSuffix is appended to the input's name to name the state file.
const stateSuffix = ".selvedge-import"

// headBytes is the length of the prefix of a file that is hashed for its fileIdentity.
const headBytes = 64 << 10

// importTarget is where an import goes.
type importTarget struct {
	URL        string `json:"url"`
	Fabric     string `json:"fabric"`
	Collection string `json:"collection"`
	Region     string `json:"region,omitempty"`
}

// fileIdentity detects a change of the input between runs. It is zero for an input that can be read only once.
type fileIdentity struct {
	Size     int64  `json:"size"`
	Modified int64  `json:"modified"` // Unix nanoseconds
	Head     string `json:"head"`     // a hash of the first headBytes
}

// importState is the progress of an import. It is stored beside the input.
type importState struct {
	// RunID is a random ID from which the Idempotency-Keys of requests and the generated keys of rows are derived.
	RunID string `json:"run"`
	// Attempt gives retried rows new Idempotency-Keys when RunID cannot change, because rows with an unknown outcome have keys derived from it.
	Attempt int `json:"attempt,omitempty"`
	// Started is when the first run began, in Unix milliseconds. It is 0 in states of
	// earlier versions, which let the server generate the keys of rows.
	Started  int64         `json:"started,omitempty"`
	Input    fileIdentity  `json:"input"`
	Target   importTarget  `json:"target"`
	Rows     int64         `json:"rows"` // the index of the row at which a resumed run starts
	Imported int64         `json:"imported"`
	Skipped  int64         `json:"skipped"`
	Ahead    importedAhead `json:"ahead"`
	// SentEnd is the index after the last row sent, while a reply is missing. The rows from Rows up to SentEnd may or may not have been imported.
	SentEnd int64 `json:"sent,omitempty"`
	// SentAt is when the latest batch was first sent, in Unix milliseconds.
	SentAt int64 `json:"sentAt,omitempty"`
	// PrefixHash is the hash of the rows before Rows; see extendHash. It is 0 in states of earlier versions.
	PrefixHash uint64 `json:"seen,omitempty"`
	// DetectedFormat is the detected format of the imported rows. States of earlier versions have none.
	DetectedFormat *rowfile.Detected `json:"reading,omitempty"`
	// Witnesses are the last documents written by the latest requests. Together with InitialCount they show whether the collection
	// still has the imported rows; see checkImported.
	Witnesses []witness `json:"witnesses,omitempty"`
	// InitialCount is how many points a time series had before the import.
	InitialCount int64 `json:"before,omitempty"`

	file             string // empty if no state is stored
	resumed          bool   // loaded from an earlier run
	edited           bool   // the input has changed since the earlier run; see relocate
	ownsFile         bool   // the file on disk belongs to this import
	fromOlderRelease bool   // written by an earlier release, which did not store DetectedFormat
	hint             string // a notice to print before the import starts
}

// importedAhead records progress beyond importState.Rows. If the server refuses row 5 of a batch but accepts the later ones, a resumed run
// must start at row 5 and skip those. The rows before index To are imported, except those in Refused; importState.Rows is the first of these.
type importedAhead struct {
	To      int64   `json:"to,omitempty"`
	Refused []int64 `json:"refused,omitempty"`
	// RowHashes are the hashes of the rows from Rows up to To.
	RowHashes []uint64 `json:"sums,omitempty"`
}

// isImported reports whether the row at an index is imported.
func (a importedAhead) isImported(index int64) bool {
	if index >= a.To {
		return false
	}
	_, refused := slices.BinarySearch(a.Refused, index)
	return !refused
}

// isUnwritable reports whether an error means that no file can be written
// beside the input: another user's folder, a read-only disk, or no folder at
// all, as for pipes.
func isUnwritable(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) || errors.Is(err, fs.ErrNotExist)
}

// openImportState starts a new state or loads that of an earlier import.
func openImportState(input string, id fileIdentity, resume bool, dest importTarget) (*importState, error) {
	state := &importState{RunID: rand.Text(), Started: time.Now().UnixMilli(), Input: id, Target: dest, PrefixHash: emptyHash}
	if id == (fileIdentity{}) {
		return state, nil
	}
	state.file = input + stateSuffix
	text, err := os.ReadFile(state.file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if resume {
			state.hint = fmt.Sprintf("there is nothing to resume, since %s does not exist; the import starts from the beginning", state.file)
		}
		return state, nil
	case err != nil:
		return nil, fmt.Errorf("state of an earlier import: %w", err)
	}
	var old importState
	if err := json.Unmarshal(text, &old); err != nil || old.RunID == "" || old.Rows < 0 {
		return nil, fmt.Errorf("%s is not the state of an import; remove it to start from the beginning", state.file)
	}
	if !resume && old.Rows == 0 && old.SentEnd == 0 {
		return state, nil
	}
	if !resume {
		state.hint = fmt.Sprintf("an earlier import of this file stopped after %d rows; this one starts from the beginning, so rows without a _key will be duplicated; --resume would continue the earlier import", old.Rows)
		return state, nil
	}
	if old.Target.Region != dest.Region {
		return nil, usagef("the interrupted import had --region %q: resume with that, or remove %s", old.Target.Region, state.file)
	}
	if old.Target != dest {
		return nil, fmt.Errorf("the import that is to be resumed went to %s in %s at %s; go there, or remove %s to start from the beginning",
			old.Target.Collection, old.Target.Fabric, old.Target.URL, state.file)
	}
	if old.Started == 0 && old.Ahead.To == 0 { // written by a version that did not record which rows it sent
		old.SentEnd = old.Rows + maxBatchRows
	}
	if info, err := os.Stat(state.file); err == nil && old.SentAt == 0 { // an earlier version saved the state just before it sent
		old.SentAt = info.ModTime().UnixMilli()
	}
	old.file, old.resumed, old.edited = state.file, true, old.Input != state.Input
	old.ownsFile, old.fromOlderRelease = true, old.DetectedFormat == nil
	if old.edited && (old.PrefixHash == 0 || old.SentEnd > old.Rows) { // it is unknown which rows are imported
		return nil, old.inputChangedError(input)
	}
	old.Input = state.Input
	return &old, nil
}

// identifyFile hashes the beginning of a file without moving its offset.
func identifyFile(file *os.File, info fs.FileInfo) (fileIdentity, error) {
	hash := sha256.New()
	if _, err := io.Copy(hash, io.NewSectionReader(file, 0, headBytes)); err != nil {
		return fileIdentity{}, err
	}
	return fileIdentity{info.Size(), info.ModTime().UnixNano(), hex.EncodeToString(hash.Sum(nil)[:16])}, nil
}

// save replaces the state file atomically.
func (s *importState) save() error {
	if s.file == "" {
		return nil
	}
	text, err := json.Marshal(s)
	if err != nil {
		return fmt.Errorf("state of the import: %w", err)
	}
	next := s.file + ".next"
	if err := os.WriteFile(next, append(text, '\n'), 0o644); err != nil {
		return fmt.Errorf("state of the import: %w", err)
	}
	if err := os.Rename(next, s.file); err != nil {
		return fmt.Errorf("state of the import: %w", err)
	}
	s.ownsFile = true
	return nil
}

// idempotencyPrefix returns the prefix of the import's Idempotency-Keys.
func (s *importState) idempotencyPrefix() string {
	if s.Attempt == 0 {
		return s.RunID
	}
	return s.RunID + "." + strconv.Itoa(s.Attempt)
}

// resumable reports whether any rows are, or may be, imported.
func (s *importState) resumable() bool { return s.Imported > 0 || s.SentEnd > s.Rows }

// saveForResume updates the file of an import that failed, or removes it if a
// new import would do the same as a resumed one. It keeps the file of an
// earlier import that this one has not replaced.
func (s *importState) saveForResume() error {
	switch {
	case !s.ownsFile:
		return nil
	case s.resumable():
		return s.save()
	}
	return s.removeFile()
}

// removeFile removes the state file.
func (s *importState) removeFile() error {
	if s.file == "" {
		return nil
	}
	if err := os.Remove(s.file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("state of the import: %w", err)
	}
	return nil
}

// rowKeys generates keys for rows without one. A row gets the same key each time it is sent,
// so it is imported once even if the server has forgotten the call; see
// importRun.alreadyImported.
type rowKeys struct {
	runID   string
	started int64
}

// of returns the key of the row at an index. It has the form of server-generated keys (time,
// sequence, 60 unguessable bits), so the rows sort after existing documents and in file
// order.
func (k rowKeys) of(index int64) string {
	const digits = "0123456789abcdefghijklmnopqrstuv"
	const sequenceDigits, timeShift, length = 12, 15, 24 // digits of time and index; bits by which the time is shifted; all digits
	var name [64]byte
	sum := sha256.Sum256(strconv.AppendInt(append(append(name[:0], k.runID...), ' '), index, 10))
	sequence, random := uint64(k.started)<<timeShift+uint64(index), binary.BigEndian.Uint64(sum[:])
	out := make([]byte, length)
	for i := range sequenceDigits {
		out[sequenceDigits-1-i], out[sequenceDigits+i] = digits[sequence&31], digits[random&31]
		sequence, random = sequence>>5, random>>5
	}
	return string(out)
}
