package subject

import (
	"encoding/json"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/region"
)

// The states of a Part.
const (
	Pending  = "pending"  // the region does not know of the erasure yet, or cannot be asked
	Removing = "removing" // the name is closed to writes, and its documents are being removed
	Purging  = "purging"  // the documents are removed at all members
	Purged   = "purged"   // all members have confirmed
	Dropped  = "dropped"  // the region no longer exists
)

// Part is one region's progress in erasing a person's rows (a data subject). The region first removes the documents. Each of its
// locations (members) then purges their bytes from its files, and confirms that. A subject gets a new name (key prefix) each time
// it moves to another region, so there is one Part per name; Link has the region and the hash of that name.
type Part struct {
	Link
	State         string         `json:"state"`
	Documents     int            `json:"documents"` // the number of documents that the name had when it was erased
	Confirmations []Confirmation `json:"confirmations,omitempty"`
	Waiting       []string       `json:"waiting,omitempty"` // members that have not confirmed
	Evicted       []string       `json:"evicted,omitempty"` // former members, which cannot confirm
	Problem       string         `json:"problem,omitempty"`
	Links         []Link         `json:"links,omitempty"` // the receipt waits for these too
	Next          Link           `json:"next,omitzero"`   // where the subject moved
	NextName      string         `json:"nextName,omitempty"`
	Absent        bool           `json:"absent,omitempty"` // the region has no record of the name
}

// Receipt is the state of an erasure in all regions that had the subject or were offered it.
type Receipt struct {
	Complete bool   `json:"complete"`
	Regions  []Part `json:"regions"`
}

// Part returns this region's part of a receipt.
func (s *State) Part(hash string) (Part, error) {
	r, err := s.record(hash)
	if err != nil {
		return Part{}, err
	}
	p := Part{Link: Link{s.region, hash}, State: Pending, Documents: r.Documents, Problem: r.Problem, Links: r.Links, Next: r.Next, Absent: r.rev == ""}
	if r.State == region.Closed { // the name is retired: its subject has moved or was erased
		p.NextName = r.To
	}
	if !r.isErased() {
		return p, nil
	}
	switch {
	case len(r.Confirmed) > 0:
		p.State = Purged
	case r.Removed:
		p.State = Purging
	default:
		p.State = Removing
	}
	p.Confirmations, p.Waiting, err = s.confirmations(r)
	for _, m := range s.members.Closed() { // members that have left or were evicted
		confirmed := slices.ContainsFunc(p.Confirmations, func(c Confirmation) bool { return c.Location == m.Name })
		if !confirmed && !slices.Contains(p.Waiting, m.Name) && !slices.Contains(p.Evicted, m.Name) {
			p.Evicted = append(p.Evicted, m.Name)
		}
	}
	return p, err
}

// Collect builds the receipt for the last name of a subject from the parts that fetch returns.
func Collect(last Link, fetch func(Link) Part) Receipt {
	receipt := Receipt{Complete: true}
	for queue := []Link{last}; len(queue) > 0; queue = queue[1:] { // names are never reused, so links form a tree
		p := fetch(queue[0])
		receipt.Complete = receipt.Complete && (p.State == Purged || p.State == Dropped)
		receipt.Regions, queue = append(receipt.Regions, p), append(queue, p.Links...)
	}
	return receipt
}

// ClosedRecord identifies an erased or moved subject. A restore takes a list of these, so that a backup does not bring them back.
type ClosedRecord struct {
	Record   string `json:"record"`
	ClosedMs int64  `json:"closed"`
	Moved    bool   `json:"moved"` // the subject lives on in another region
	Purged   bool   `json:"purged"`
}

// ClosedRecords returns up to limit closed records after a hash, in order.
func (s *State) ClosedRecords(after string, limit int) (list []ClosedRecord, err error) {
	if _, ok := s.view.Collection(reserved.Subjects); !ok {
		return nil, nil
	}
	scanErr := s.view.Each(reserved.Subjects, after, false, func(d fabric.Document) bool {
		var r record
		// Skip the records of refused moves into this region: their subjects were never stored under those names.
		if err = json.Unmarshal(d.Text, &r); r.State == region.Closed && r.Refusal == "" {
			list = append(list, ClosedRecord{Record: d.Key, ClosedMs: r.ClosedMs, Moved: r.To != "", Purged: len(r.Confirmed) > 0})
		}
		return err == nil && len(list) < limit
	})
	return list, errors.Join(err, scanErr)
}
