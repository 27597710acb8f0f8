package subject

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/region"
)

// When a person (a data subject, as in the GDPR) asks to be erased, the operator needs evidence that every copy is gone: a Receipt.
//
// The person's documents share a key prefix, called the name, such as "eu:ana" in the geo-partition (region) "eu". A move to another
// region gives them a new name, and the old region may still have their bytes on disk. A receipt therefore has a Part for each name.
// Regions keep a progress record under the hash of the name, because that record outlives the erasure.

// The states of a Part.
const (
	Pending  = "pending"  // the region does not know of the erasure yet, or cannot be asked
	Removing = "removing" // writes under the name fail, and its documents are being removed
	Purging  = "purging"  // the documents are removed; each location of the region has to rewrite its files without them
	Purged   = "purged"   // all locations of the region have confirmed that rewrite, and no other scope refers to the subject
	Dropped  = "dropped"  // the region no longer exists
)

// Part is one region's progress in erasing the documents of one name. Link has the region and the hash of that name.
type Part struct {
	Link
	State         string         `json:"state"`
	Documents     int            `json:"documents"` // the number of documents that the name had when it was erased
	Confirmations []Confirmation `json:"confirmations,omitempty"`
	Waiting       []string       `json:"waiting,omitempty"` // locations that have not confirmed
	Evicted       []string       `json:"evicted,omitempty"` // former locations of the region, which cannot confirm
	Problem       string         `json:"problem,omitempty"` // why the last step failed
	Links         []Link         `json:"links,omitempty"`   // where the subject came from, and the targets of refused moves
	Earlier       []Link         `json:"earlier,omitempty"` // the names before this one, the oldest first
	Copies        []Link         `json:"copies,omitempty"`  // see State.copies
	Next          Link           `json:"next,omitzero"`     // where the subject moved
	NextName      string         `json:"nextName,omitempty"`
	Absent        bool           `json:"absent,omitempty"`        // the region has no record of the name
	Repeat        bool           `json:"repeat,omitempty"`        // see State.mustRepeat
	AwaitsHistory bool           `json:"awaitsHistory,omitempty"` // it is purging without Erasure.Now
	FromFirst     bool           `json:"fromFirst,omitempty"`     // Earlier begins with the subject's first name
	Seen          string         `json:"seen,omitempty"`          // a version vector of the region that includes the closing

	RemovedMachines []string `json:"removedMachines,omitempty"` // those of all Confirmations, as LOCATION/MACHINE
}

// Receipt is the state of an erasure in all regions that stored the subject, or were sent its documents and refused the move.
type Receipt struct {
	Complete bool   `json:"complete"`
	Regions  []Part `json:"regions"`
	// Seen has Part.Seen by region, for the session of the caller.
	Seen map[string]string `json:"seen,omitempty"`
}

// Part returns this region's progress for the name with the given hash.
func (s *State) Part(hash string) (Part, error) {
	r, err := s.record(hash)
	if err != nil {
		return Part{}, err
	}
	p := Part{Link: Link{s.region, hash}, State: Pending, Documents: r.Documents, Problem: r.Problem, Links: r.Links, Earlier: r.earlierNames(), Next: r.Next, Absent: r.rev == ""}
	if r.State == region.Closed { // the name is retired: its subject has moved or was erased
		p.NextName = r.To
	}
	if p.FromFirst, p.Repeat = r.FromFirst, s.mustRepeat(r); p.Repeat {
		p.Problem = "an older version has not erased from the state of pipelines: repeat the request"
	}
	if !r.isErased() || p.Repeat {
		return p, nil
	}
	if p.Copies, err = s.copies(r); err != nil {
		return p, err
	}
	detached, err := s.isDetached(hash)
	switch {
	case err != nil:
		return p, err
	case len(r.Confirmed) > 0 && !detached:
		p.State, p.Problem = Purging, cmp.Or(p.Problem, "waiting for the other scopes that may have the data subject or refer to it")
	case len(r.Confirmed) > 0:
		p.State = Purged
	case r.Removed:
		p.State, p.AwaitsHistory = Purging, !r.Now
	default:
		p.State = Removing
	}
	p.Confirmations, p.Waiting, err = s.confirmations(r)
	for i, c := range p.Confirmations {
		for _, name := range c.RemovedMachines {
			name, isOfOutsider := strings.CutPrefix(name, "/")
			if !isOfOutsider {
				name = c.Location + "/" + name
			}
			if !slices.Contains(p.RemovedMachines, name) { // each member asks the outsiders
				p.RemovedMachines = append(p.RemovedMachines, name)
			}
		}
		p.Confirmations[i].RemovedMachines = nil
	}
	for _, m := range s.members.Closed() { // locations that have left the region or were removed by force
		confirmed := slices.ContainsFunc(p.Confirmations, func(c Confirmation) bool { return c.Location == m.Name })
		if !confirmed && !slices.Contains(p.Waiting, m.Name) && !slices.Contains(p.Evicted, m.Name) {
			p.Evicted = append(p.Evicted, m.Name)
		}
	}
	return p, err
}

// isDetached reports whether Step.Detach has succeeded for an erased subject. The purge does not wait for that.
func (s *State) isDetached(hash string) (bool, error) {
	var t task
	d, err := s.read(reserved.Confirmations, activePrefix+hash, &t)
	return d.Key == "" || t.Detached, err
}

// copies returns the names under which pipelines in other shards keep what they have read of a subject. The list of gatherers is final once the
// closing of the subject is stable, because a shard records a gatherer before it sends anything, and sends nothing of a closed subject.
func (s *State) copies(r *record) (links []Link, err error) {
	if !r.Removed || r.IsAlias {
		return nil, nil
	}
	var readers []string
	if s.joiners != nil {
		if readers, err = s.joiners(s.region); err != nil {
			return nil, err
		}
	}
	if _, gathered := s.view.Collection(reserved.Gatherers); gathered {
		err = s.view.Each(reserved.Gatherers, "", false, func(d fabric.Document) bool {
			readers = append(readers, strings.Clone(d.Key))
			return true
		})
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(readers))) {
		if name != s.region {
			links = append(links, LinkTo(region.Alias(name, r.hash)))
		}
	}
	return links, err
}

// Collect builds a receipt. It starts at the subject's most recent name and follows Part.Links, calling fetch for each name.
func Collect(last Link, fetch func(Link) Part) Receipt {
	receipt := Receipt{Complete: true}
	for queue := []Link{last}; len(queue) > 0; queue = queue[1:] { // names are never reused, so links form a tree
		p := fetch(queue[0])
		receipt.Complete = receipt.Complete && (p.State == Purged || p.State == Dropped)
		receipt.Regions, queue = append(receipt.Regions, p), slices.Concat(queue, p.Links, p.Copies)
	}
	return receipt
}

// ClosedRecord identifies a name that an erasure or a move has retired. A restore takes a list of these, so that an older backup
// does not bring the documents back.
type ClosedRecord struct {
	Record   string `json:"record"` // the hash of the name
	ClosedMs int64  `json:"closed"`
	Moved    bool   `json:"moved"` // the subject lives on in another region
	Purged   bool   `json:"purged"`
}

// ClosedRecords returns up to limit retired names in the order of their hashes, starting after the given hash.
func (s *State) ClosedRecords(after string, limit int) (list []ClosedRecord, err error) {
	if _, ok := s.view.Collection(reserved.Subjects); !ok {
		return nil, nil
	}
	scanErr := s.view.Each(reserved.Subjects, after, false, func(d fabric.Document) bool {
		var r record
		// Skip the records of refused moves into this region, unless some pages were stored under those names.
		if err = json.Unmarshal(d.Text, &r); r.State == region.Closed && (r.Refusal == "" || r.Partial) {
			list = append(list, ClosedRecord{Record: d.Key, ClosedMs: r.ClosedMs, Moved: r.To != "", Purged: len(r.Confirmed) > 0})
		}
		return err == nil && len(list) < limit
	})
	return list, errors.Join(err, scanErr)
}
