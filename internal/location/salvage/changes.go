package salvage

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// A salvage file has the content of each change of a log entry. What concerns a document has its key, by which an erasure finds it
// later (clean.go).

// addEntry adds a log entry.
func (s *Writer) addEntry(core *fabric.Core, stamp clock.Stamp, changes []codec.Change) error {
	out := []salvagedChange{}
	for _, ch := range changes {
		parts, err := s.convert(core, stamp, ch)
		if err != nil {
			return fmt.Errorf("the change of kind %s in entry %s: %w", ch.Kind, stamp, err)
		}
		out = append(out, parts...)
	}
	return s.add(stamp, out)
}

// convert gives a change its form in the file. Kind, collection and key are the whole of a truncation, a removal of Redis keys and a mark.
func (s *Writer) convert(core *fabric.Core, stamp clock.Stamp, ch codec.Change) (parts []salvagedChange, err error) {
	out := salvagedChange{Kind: ch.Kind.String(), Collection: ch.Collection, Key: ch.Key}
	switch ch.Kind {
	case codec.Document:
		for _, op := range ch.Ops {
			out.Kind, out.Path, out.Value, out.Number = op.Kind.String(), op.Path.String(), value.AppendJSON(nil, op.Described()), op.Number
			parts = append(parts, out)
		}
		return parts, nil
	case codec.Idempotency:
		return salvagedResults(ch, stamp)
	case codec.Points:
		out.Value = core.AppendPoints(nil, ch)
	case codec.Messages:
		out.Value = fabric.AppendMessages(nil, ch.Data)
	case codec.Conflict:
		out.Path, out.Value, err = salvagedConflict(ch.Data, stamp)
	case codec.Cells:
		out.Value, err = salvagedCells(ch.Data, s.hasSubjects)
	case codec.Member:
		out.Value, err = salvagedMembership(ch.Data)
	case codec.Stripped: // the messages have expired, or all locations have the cells
		var p codec.Payload
		p, err = codec.DecodePayload(ch.Data)
		out.Value = fmt.Appendf(nil, `{"of":%q,"messages":%d,"bytes":%d}`, p.Kind, p.Items, p.Bytes)
	}
	return []salvagedChange{out}, err
}

// salvagedResults has one part for each document that a keyed request has written, or one without a key if there is none.
func salvagedResults(ch codec.Change, stamp clock.Stamp) (parts []salvagedChange, _ error) {
	results, untilMs, err := fabric.DecodeIdempotencyChange(ch.Data, stamp)
	if err != nil {
		return nil, err
	}
	if len(results) == 0 {
		results = []fabric.Result{{}}
	}
	const hashBytes = 16 // of the client's key
	for _, r := range results {
		text, _ := json.Marshal(struct { // it always encodes
			Request string `json:"request"`
			Until   int64  `json:"until"`
			Rev     string `json:"rev,omitempty"`
			OldRev  string `json:"oldRev,omitempty"`
			Created bool   `json:"created,omitempty"`
		}{fmt.Sprintf("%x", ch.Data[:hashBytes]), untilMs, r.Rev, r.OldRev, r.Created})
		parts = append(parts, salvagedChange{Kind: ch.Kind.String(), Key: r.Key, Value: text})
	}
	return parts, nil
}

func salvagedConflict(data []byte, stamp clock.Stamp) (path string, text []byte, _ error) {
	r, err := fabric.DecodeConflictChange(data, stamp)
	if err != nil {
		return "", nil, err
	}
	side := func(s fabric.ConflictSide) value.Value {
		out := value.Object().With("stamp", value.String(s.Stamp.String()))
		if s.Present {
			out = out.With("value", s.Value)
		}
		return out
	}
	record := value.Object().With("reason", value.String(r.Reason)).With("at", value.Int(r.At)).With("kept", side(r.Kept)).With("lost", side(r.Lost))
	return r.Path, value.AppendJSON(nil, record), nil
}

// salvagedCells has the bytes of a state table in base64. An erasure could not find a subject in those, so with hasSubjects it only
// counts them. They derive from messages, which the file or the other locations have.
func salvagedCells(data []byte, hasSubjects bool) ([]byte, error) {
	change, err := codec.DecodeCells(data)
	if err != nil {
		return nil, err
	}
	if hasSubjects {
		return fmt.Appendf(nil, `{"omitted":%d}`, change.Count+len(change.Ranges)), nil
	}
	type pair = [2][]byte
	out := struct {
		Table   []byte `json:"table"`
		Deleted []pair `json:"deleted,omitempty"` // ranges; null is no upper bound
		Cells   []pair `json:"cells,omitempty"`   // key and value; null is a deletion
	}{Table: change.Table}
	for _, r := range change.Ranges {
		out.Deleted = append(out.Deleted, pair{r.From, r.To})
	}
	change.Each(nil, func(key, value []byte) { out.Cells = append(out.Cells, pair{slices.Clone(key), value}) })
	return json.Marshal(out)
}

// mayHaveRegions reports whether a fabric has placed collections, or has read a region that it may have dropped since.
func mayHaveRegions(core *fabric.Core) bool {
	v := core.NewView(0)
	defer func() { _ = v.Close() }() // only the schema was read
	return slices.ContainsFunc(v.Collections(), func(c fabric.Collection) bool { return c.Placement != nil || c.Name == reserved.Gatherers })
}

func salvagedMembership(data []byte) ([]byte, error) {
	c, err := member.DecodeChange(data)
	if err != nil {
		return nil, err
	}
	return json.Marshal(struct {
		Change    string     `json:"change"`
		Origin    string     `json:"origin"`
		Epoch     uint16     `json:"epoch,omitempty"`
		Fabric    string     `json:"fabric,omitempty"`
		Location  string     `json:"location,omitempty"`
		Address   string     `json:"address,omitempty"`
		Latitude  float64    `json:"latitude,omitempty"`
		Longitude float64    `json:"longitude,omitempty"`
		End       clock.Time `json:"end,omitempty"`
		Evicted   uint64     `json:"evicted,omitempty"`
	}{c.Kind.String(), c.Origin.String(), c.Epoch, c.Fabric, c.Name, c.Address, c.Latitude, c.Longitude, c.End, c.Evicted})
}
