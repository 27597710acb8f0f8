package client

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/selvedge-db/selvedge/region"
)

// Subjects erases the data of one person (a data subject, as in the GDPR), or moves it to another region. A region is a
// geo-partition of a fabric that only some locations, its members, store.
//
// The keys of a person's documents share a prefix REGION:ID, such as eu:ana. That prefix is the subject's name, so a move to
// another region gives the subject a new name.
//
// Both operations continue in the background on the server. An erasure first blocks writes to the name, and then removes its
// documents. Finally each member purges: it rewrites its files so that the bytes are gone too, and confirms that it has done so.
type Subjects struct {
	// Client must be set. Its calls go to a member of the subject's region.
	Client *Client
	// OnMove and OnReceipt, if set, receive progress updates while Move or AwaitErasure waits.
	OnMove    func(MoveProgress)
	OnReceipt func(ErasureReceipt)
}

// MoveProgress is the state of a move.
type MoveProgress struct {
	ID       string `json:"id"`
	Complete bool   `json:"complete"`
	MovedTo  string `json:"movedTo,omitempty"` // the new name, once the target has the documents
	Problem  string `json:"problem,omitempty"` // what delays the move
	Rows     int    `json:"rows,omitempty"`    // how many the target has so far
}

// ErasureReceipt is the state of an erasure in each region that had the subject or was the target of a move of it.
type ErasureReceipt struct {
	Complete bool          `json:"complete"`
	Regions  []ErasurePart `json:"regions"`
}

// ErasurePart is the progress of an erasure under one name. A subject that has moved has had several names.
type ErasurePart struct {
	Region string `json:"region"`
	Record string `json:"record"` // the hash of the name
	// State advances through pending, removing, purging and purged. It is dropped if the whole region has been dropped.
	State         string                `json:"state"`
	Documents     int                   `json:"documents"` // the number of documents that the name had when it was erased
	Confirmations []ErasureConfirmation `json:"confirmations,omitempty"`
	Waiting       []string              `json:"waiting,omitempty"` // members that have not confirmed
	Evicted       []string              `json:"evicted,omitempty"` // former members and locations of the fabric, which cannot confirm
	Problem       string                `json:"problem,omitempty"`
	// RemovedMachines lists former machines of the confirming locations, as LOCATION/MACHINE. The purge has not reached their disks.
	RemovedMachines []string `json:"removedMachines,omitempty"`
}

// ErasureConfirmation is a location's statement that its files no longer hold the subject.
type ErasureConfirmation struct {
	Location string `json:"location"`
	At       int64  `json:"at"` // Unix milliseconds
}

// ErasureList lists the subjects that were erased in a region or moved out of it. A restore takes this list as JSON, so that an
// older backup does not bring them back.
type ErasureList struct {
	Tenant  string         `json:"tenant"`
	Fabric  string         `json:"fabric"`
	Region  string         `json:"region"`
	Records []ClosedRecord `json:"result"`
}

// ClosedRecord stands for a name that was erased or moved away.
type ClosedRecord struct {
	Record string `json:"record"` // the hash of the name
	Closed int64  `json:"closed"` // when it was erased or moved, in Unix milliseconds
	Moved  bool   `json:"moved"`
	Purged bool   `json:"purged"`
}

func (s Subjects) post(ctx context.Context, subject, route string, body map[string]any, result any) error {
	name, ok := region.OfKey(subject)
	if !ok {
		return errors.New("a data subject is the first two parts of a regional key, such as eu:ana")
	}
	body["subject"] = subject
	return Regions{Client: s.Client.InRegion(name)}.do(ctx, &call{method: http.MethodPost, path: regionPath(name) + route, body: body, repeat: repeatSafe}, result)
}

// Move moves a subject to a region and returns its new name. A move that has begun continues after an error or the end of the
// context; another call waits for it.
func (s Subjects) Move(ctx context.Context, subject, to string) (string, error) {
	return s.awaitMove(ctx, subject, map[string]any{"to": to})
}

// CancelMove gives up a move. It returns "" if the subject stays, and its new name if the target had imported it already.
func (s Subjects) CancelMove(ctx context.Context, subject, to string) (string, error) {
	return s.awaitMove(ctx, subject, map[string]any{"to": to, "cancel": true})
}

func (s Subjects) awaitMove(ctx context.Context, subject string, body map[string]any) (string, error) {
	for body["id"] = ""; ; { // a long poll, so the loop needs no pause
		var p MoveProgress
		if err := s.post(ctx, subject, "/moves", body, &p); err != nil || p.Complete {
			return p.MovedTo, err
		}
		if body["id"] = p.ID; s.OnMove != nil {
			s.OnMove(p)
		}
	}
}

// Erase begins to erase a subject, and returns the progress so far. It is safe to repeat. Replication logs hold the data too: with
// now, the regions truncate their logs instead of waiting for old entries to expire.
func (s Subjects) Erase(ctx context.Context, subject string, now bool) (receipt ErasureReceipt, err error) {
	err = s.post(ctx, subject, "/erasures", map[string]any{"now": now}, &receipt)
	return receipt, err
}

// AwaitErasure repeats Erase until the receipt is complete.
func (s Subjects) AwaitErasure(ctx context.Context, subject string, now bool) (ErasureReceipt, error) {
	const firstPause, maxPause = 250 * time.Millisecond, 5 * time.Minute // back off, because each request is audited
	for pause := firstPause; ; pause = min(pause+pause/6, maxPause) {
		receipt, err := s.Erase(ctx, subject, now)
		if err != nil || receipt.Complete {
			return receipt, err
		}
		if s.OnReceipt != nil {
			s.OnReceipt(receipt)
		}
		if err := s.Client.pause(ctx, pause); err != nil {
			return receipt, err
		}
	}
}

// Erasures lists the subjects that were erased in a region or moved out of it.
func (s Subjects) Erasures(ctx context.Context, regionName string) (list ErasureList, err error) {
	err = s.Client.InRegion(regionName).do(ctx, &call{method: http.MethodGet, path: regionPath(regionName) + "/erasures", repeat: repeatSafe}, &list)
	return list, err
}

// DroppedErasureList lists the subjects that were erased in the dropped regions with one name.
type DroppedErasureList struct {
	ErasureList
	Dropped []string `json:"dropped"`           // identifies those regions, so that a restore spares a later one
	Problem string   `json:"problem,omitempty"` // why the list may be incomplete
}

// DroppedErasures collects the lists of all dropped regions from their former members.
func (s Subjects) DroppedErasures(ctx context.Context) (lists []DroppedErasureList, err error) {
	err = s.Client.InRegion("").Regions().do(ctx, &call{method: http.MethodGet, path: "/erasures/dropped", repeat: repeatSafe}, &lists)
	return lists, err
}
