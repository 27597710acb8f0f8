package queue

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Each scope has these documents of a device. None expires, and no two locations update one concurrently, so no merge loses a number.
//
//	reserved.Devices    DEVICE.outcomes.LAST  outcomeRecord
//	                    DEVICE.floor.ORIGIN   floorRecord
//	                    DEVICE.fence.PINNED   fenceRecord
//	reserved.Takeovers  DEVICE                takeoverRecord
//
// Package fabric also reads the first and the last kind, for a salvage and an erasure.

// outcomeRecord has the outcomes of the entries of one transaction.
type outcomeRecord struct {
	First   int64           `json:"first"`
	Last    int64           `json:"last"`
	Entries []recordedEntry `json:"entries"`
	// Result has a line for each entry, which is empty if its text was not kept. An erasure removes all.
	Result string `json:"result,omitempty"`
}

type recordedEntry struct {
	Seq    int64    `json:"seq"`
	Digest string   `json:"digest"`
	Code   api.Code `json:"code,omitempty"`
}

// floorRecord says up to where an incarnation has removed outcomes. A request that begins at or below it is a delayed duplicate.
type floorRecord struct {
	Seq int64 `json:"seq"`
}

// fenceRecord keeps older attempts from running entries.
type fenceRecord struct {
	Attempt int64            `json:"attempt"`
	Scopes  map[string]int64 `json:"scopes,omitempty"` // in the parent: the highest entry that may have reached each region
}

// takeoverRecord is the lock of the members that run entries in place of an ended incarnation.
type takeoverRecord struct {
	Commits int64   `json:"commits"`
	Claims  []claim `json:"claims"`
}

// claim keeps a salvage from committing entries.
type claim struct {
	First  int64        `json:"first"`
	Last   int64        `json:"last"`
	Origin clock.Origin `json:"origin"`
}

const (
	digestLength = 8
	uploadDigest = "upload"
	// maxStoredBytes limits the text that is kept of one outcome.
	maxStoredBytes = 64 << 10
	// stampMark stands for the stamp of the commit in stored revisions. No JSON text has this character.
	stampMark = "\x01"
)

func (h *head) outcomeKey(last int64) string { return fmt.Sprintf("%s.outcomes.%016d", h.Device, last) }

func (h *head) floorKey(origin clock.Origin) string { return h.Device + ".floor." + origin.String() }

func (h *head) fenceKey(scope string) string {
	return h.Device + ".fence." + hash([]byte(h.Pin.Location+" "+h.Pin.locationIn(scope)))
}

// load decodes a document into record, which stays as it is if there is none.
func load(v *fabric.View, collection, key string, record any) error {
	doc, found, err := v.Get(collection, key)
	if !found {
		return err
	}
	return json.Unmarshal(doc.Text, record)
}

func store(tx *fabric.Tx, op fabric.WriteOp, collection, key string, record any) error {
	text, err := encode(record)
	if err != nil {
		return err
	}
	doc, err := value.Parse(text, value.DefaultLimits)
	if err == nil {
		_, err = tx.Write(fabric.NewWrite(op, collection, key, doc))
	}
	return err
}

// newOutcomeRecord records the outcomes of the first tasks. placeholder is the transaction's text for its stamp.
func newOutcomeRecord(tasks []task, outcomes []Outcome, placeholder string) outcomeRecord {
	r := outcomeRecord{First: outcomes[0].Seq, Last: outcomes[len(outcomes)-1].Seq}
	lines := make([][]byte, len(outcomes))
	for i, o := range outcomes {
		r.Entries = append(r.Entries, recordedEntry{o.Seq, tasks[i].Digest, o.Code})
		if len(o.Text) <= maxStoredBytes {
			lines[i] = bytes.ReplaceAll(o.Text, []byte("\n"), []byte(" "))
		}
	}
	r.Result = strings.ReplaceAll(string(bytes.Join(lines, []byte("\n"))), placeholder, stampMark)
	return r
}

// decided is a recorded outcome.
type decided struct {
	Outcome
	digest string
}

// outcomeFor returns the outcome, or a refusal if another entry has had the task's number.
func (d decided) outcomeFor(t *task) Outcome {
	if d.digest == t.Digest || d.digest == "" || t.Digest == "" { // a cancellation has no content
		return d.Outcome
	}
	return refusal(t.Seq, api.Fail(api.BadParameter, "the device has sent seq %d with other content before", t.Seq).
		WithHelp("Never change an entry after sending it, and give each copy of a queue its own device name."))
}

func decodeOutcomes(doc *fabric.Document) ([]decided, error) {
	var r outcomeRecord
	if err := json.Unmarshal(doc.Text, &r); err != nil {
		return nil, err
	}
	lines := strings.Split(strings.ReplaceAll(r.Result, stampMark, doc.Rev()[:rows.StampLen]), "\n")
	list := make([]decided, len(r.Entries))
	for i, e := range r.Entries {
		list[i] = decided{Outcome{Seq: e.Seq, Code: e.Code}, e.Digest}
		if i < len(lines) && lines[i] != "" {
			list[i].Text = []byte(lines[i])
		} else if e.Code != "" {
			list[i].Outcome = refusal(e.Seq, api.Fail(e.Code, "the entry was refused when it first arrived, and the details were not kept"))
		}
	}
	return list, nil
}

// eachDecided visits the recorded outcomes from first to last, until visit returns false for the last one of a transaction.
func (h *head) eachDecided(v *fabric.View, first, last int64, visit func(decided) bool) error {
	var damage error
	err := v.EachBetween(reserved.Devices, h.outcomeKey(first), h.outcomeKey(MaxSeq), func(doc fabric.Document) (more bool) {
		var list []decided
		list, damage = decodeOutcomes(&doc)
		for _, d := range list {
			more = d.Seq >= first && d.Seq <= last && visit(d)
		}
		return more
	})
	return cmp.Or(err, damage)
}

// floor returns the highest sequence number whose outcome may have been removed.
func (h *head) floor(v *fabric.View) (seq int64, _ error) {
	var damage error
	err := v.EachBetween(reserved.Devices, h.floorKey(0), h.floorKey(math.MaxUint32), func(doc fabric.Document) bool {
		var r floorRecord
		damage = json.Unmarshal(doc.Text, &r)
		seq = max(seq, r.Seq)
		return damage == nil
	})
	return seq, cmp.Or(err, damage)
}

// outcomeKeys lists the records that end between two sequence numbers.
func (h *head) outcomeKeys(v *fabric.View, first, last int64) (keys []string, err error) {
	err = v.EachBetween(reserved.Devices, h.outcomeKey(first), h.outcomeKey(last), func(doc fabric.Document) bool {
		keys = append(keys, doc.Key)
		return len(keys) < 2*MaxEntries
	})
	return keys, err
}
