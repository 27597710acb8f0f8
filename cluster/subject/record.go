package subject

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// A person (the data subject) asks to be erased, or moves from the region "eu" to "us". A region is a child fabric that only some
// locations, its members, store. The keys of the person's documents share a prefix such as "eu:42", the subject's name. Either job
// takes many commits and must survive crashes, so its progress is stored in the region. This file reads and writes it.
//
//   - A move offers the documents to the target region, which imports them under a new name or refuses them. After an import the old
//     name is closed: it accepts no more writes. An erasure closes the name directly.
//   - The documents of a closed name are removed. Each member then purges their bytes from its files, and confirms that.
//
// The collection reserved.Subjects has one lasting record per name, keyed by the name's hash. The collection reserved.Confirmations
// has the temporary documents that track unfinished work.

const (
	recordVersion = 1

	// Key prefixes in reserved.Confirmations. The hash of the name follows.
	activePrefix       = "a:" // the move or erasure has steps left
	purgePrefix        = "p:" // the members have to purge
	confirmationPrefix = "c:" // one member has purged
	sweptPrefix        = "s:" // one member has deleted the points

	// lastMovePrefix is followed by a replica ID; see noteMove.
	lastMovePrefix = "m:"
)

// Link identifies a subject in a region without revealing its name.
type Link struct {
	Region string `json:"region"`
	Record string `json:"record"` // the hash of the name
}

// LinkTo returns the link to the subject with a name.
func LinkTo(name string) Link {
	regionName, _ := region.OfKey(name)
	return Link{Region: regionName, Record: region.RecordKey(name)}
}

// record is the stored progress of a subject's move or erasure.
type record struct {
	Version int    `json:"version"`
	Writes  int    `json:"writes"` // a counter, so that each step changes the document's revision
	State   string `json:"state"`  // region.Moving, region.Closed, or empty while the subject is open
	// To is the name in the target region. An erasure overwrites it with "" instead of omitting it, because the CRDT metadata of a
	// removed field keeps the old value for a while.
	To      string `json:"to"`
	Next    Link   `json:"next,omitzero"`     // where the subject moved
	Links   []Link `json:"links,omitempty"`   // where it came from, and where it was refused
	Arrived bool   `json:"arrived,omitempty"` // an import created it
	Refusal string `json:"refusal,omitempty"` // why this name's import, or its last move, was refused
	Problem string `json:"problem,omitempty"` // why the last step failed

	Earlier   []Link `json:"earlier,omitempty"`   // see earlierNames
	FromFirst bool   `json:"fromFirst,omitempty"` // see knowsAllNames

	Paged         bool   `json:"paged,omitempty"`     // the move may have several pages, and takes more than documents; package fabric reads this
	Partial       bool   `json:"partial,omitempty"`   // this new name has only some pages; queries hide it
	Received      Copied `json:"received,omitzero"`   // by the move that created this name
	Sent          int    `json:"sent,omitempty"`      // the rows that the target has of the move from this name
	Cancelled     bool   `json:"cancelled,omitempty"` // the next offer asks for a refusal
	NeedsHandover bool   `json:"handover,omitempty"`  // see planHandover
	NeedsSweep    bool   `json:"sweep,omitempty"`     // once it is closed, each member deletes its points before queries stop hiding them

	IsAlias bool `json:"alias,omitempty"` // see Erasure.IsAlias

	ClosedMs  int64          `json:"closed,omitempty"`
	Documents int            `json:"documents,omitempty"` // the number of documents that the name had when it was erased
	Now       bool           `json:"now,omitempty"`       // the purge does not wait for the log's retention to pass
	Notified  bool           `json:"notified,omitempty"`  // the regions in Links were told of the erasure, and of Now
	Removed   bool           `json:"removed,omitempty"`   // documents and name are gone
	Round     int            `json:"round,omitempty"`     // each erasure begins a new round of purges
	Confirmed []Confirmation `json:"confirmed,omitempty"` // empty until all members have purged

	StateRound int `json:"stateRound,omitempty"` // the last round that all members confirmed with roundConfirmation.StateRound

	hash  string
	rev   string // empty if there is no record
	stamp clock.Stamp
}

func (r *record) isErased() bool { return r.State == region.Closed && r.To == "" }

// task is the document under activePrefix. It exists while the subject's move or erasure has steps left.
type task struct {
	Name string `json:"name"`
	// After is the position at which the last page of a move has ended. It has a key, so it is overwritten like record.To.
	After string `json:"after"`
	// Detached says that the erasure had taken all its steps, and is active again only to pass on Erasure.Now.
	Detached bool `json:"detached,omitempty"`
	// Inherited says that the erasure began in a dropped region of this name.
	Inherited bool `json:"inherited,omitempty"`
}

// State is a read snapshot of a region at one member, from which the next step is planned. Its methods change nothing: they return the
// transaction to commit, or nil if there is none.
type State struct {
	// Stable is the version vector of the writes that all members have. It is read before the snapshot is taken, so the snapshot also has every write
	// that is concurrent with them.
	Stable clock.Vector
	// PageRows is the number of rows in a page of a move, or 0 for the default.
	PageRows int

	joiners func(shard string) ([]string, error) // see Member.Joiners

	core    *fabric.Core
	view    *fabric.View
	region  string
	wallMs  int64
	self    clock.Origin
	members member.Table
}

// Open returns the State of a fabric whose state machine (core) the caller drives, as in the simulator. reserved.Subjects and
// reserved.Confirmations must exist before the caller commits a transaction that the State returns.
func Open(core *fabric.Core, regionName string, wallMs int64) *State {
	s := openView(core, regionName, wallMs)
	s.self, s.members = core.Self(), core.Members()
	return s
}

func openView(core *fabric.Core, regionName string, wallMs int64) *State {
	stable := core.Stable()
	return &State{Stable: stable, core: core, view: core.NewView(wallMs), region: regionName, wallMs: wallMs}
}

// Close releases the state.
func (s *State) Close() { _ = s.view.Close() }

// read decodes a document. It returns the zero document if that or its collection is absent.
func (s *State) read(collection, key string, into any) (fabric.Document, error) {
	if _, ok := s.view.Collection(collection); !ok {
		return fabric.Document{}, nil
	}
	d, found, err := s.view.Get(collection, key)
	if err != nil || !found {
		return fabric.Document{}, err
	}
	return d, json.Unmarshal(d.Text, into)
}

func (s *State) record(hash string) (*record, error) {
	r := &record{hash: hash}
	d, err := s.read(reserved.Subjects, hash, r)
	if d.Key != "" {
		r.rev, r.stamp = d.Rev(), d.Stamp
	}
	if r.Version > recordVersion {
		return nil, fmt.Errorf("the record of a data subject has version %d: upgrade this location", r.Version)
	}
	return r, err
}

func (s *State) task(hash string) (t task, err error) {
	_, err = s.read(reserved.Confirmations, activePrefix+hash, &t)
	return t, err
}

// keysWithPrefix returns the keys of reserved.Confirmations that begin with prefix, with the prefix removed.
func (s *State) keysWithPrefix(prefix string) (keys []string, err error) {
	if _, ok := s.view.Collection(reserved.Confirmations); !ok {
		return nil, nil
	}
	err = s.view.Each(reserved.Confirmations, prefix, false, func(d fabric.Document) bool {
		key, ok := strings.CutPrefix(d.Key, prefix)
		if ok {
			keys = append(keys, key)
		}
		return ok
	})
	return keys, err
}

// ownsRecord reports whether this member is the one location that may write a subject's record.
func (s *State) ownsRecord(hash string) (bool, error) {
	owner, err := s.core.Promises().Home(reserved.Subjects, hash)
	return owner == s.self, err
}

// transaction returns the transaction that writes the record after a successful step, with other writes. IgnoreSubjects exempts it
// from the ban on writes to a moving or closed subject.
func (r *record) transaction(with ...fabric.Write) *fabric.Transaction {
	r.Problem = ""
	return &fabric.Transaction{Writes: append([]fabric.Write{r.write()}, with...), IgnoreSubjects: true}
}

// write returns a compare-and-swap of the record, so a step that was planned from an outdated snapshot fails.
func (r *record) write() fabric.Write {
	r.Version = recordVersion
	r.Writes++
	w := fabric.NewWrite(fabric.Replace, reserved.Subjects, r.hash, encode(r))
	if w.IfRev = r.rev; r.rev == "" {
		w.Op = fabric.Insert
	}
	return w
}

func put(key string, content any) fabric.Write {
	return fabric.NewWrite(fabric.Upsert, reserved.Confirmations, key, encode(content))
}

func remove(key string) fabric.Write {
	return fabric.Write{Op: fabric.Remove, Collection: reserved.Confirmations, Key: key, IgnoreAbsent: true}
}

// encode converts one of the package's structs, which cannot fail.
func encode(content any) value.Value {
	text, _ := json.Marshal(content)
	v, _ := value.Parse(text, value.DefaultLimits)
	return v
}
