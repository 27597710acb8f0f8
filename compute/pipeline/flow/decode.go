package flow

import (
	"cmp"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/value"
)

// decode turns an event into a row of its input, and returns its event time, which it also stores in the row's last column.
func (e *Event) decode(input *pipeline.Stream, row []value.Value) (at int64, hasRow bool, err error) {
	at = cmp.Or(e.Time, e.deliveredAt())                                     // unless the message has an event time
	if hasRow, err = e.decodeFields(input, row); hasRow && input.Time >= 0 { // input.Time is the index of the timestamp field, if any
		at, err = EventTime(row[input.Time], at)
	}
	if last, ok := row[len(row)-1].Int64(); !ok || last != at { // a number takes an allocation, and many events share their time
		row[len(row)-1] = value.Int(at)
	}
	return at, hasRow, err
}

// EventTime reads a time field, in Unix milliseconds. For null it returns the fallback.
func EventTime(v value.Value, fallback int64) (int64, error) {
	if v.IsNull() {
		return fallback, nil
	}
	if ms, isInteger := v.Int64(); isInteger && v.Kind() == value.KindNumber {
		return ms, nil
	}
	at, err := time.Parse(time.RFC3339, v.Str())
	if err != nil {
		return fallback, fmt.Errorf("the time of the event is %s, want Unix milliseconds or a text such as 2026-01-31T14:05:00Z", abbreviate(v))
	}
	return at.UnixMilli(), nil
}

// decodeFields fills the fields of a row. hasRow is false for the removal of a document, and for a topic that does not match the source's filter.
func (e *Event) decodeFields(input *pipeline.Stream, row []value.Value) (hasRow bool, err error) {
	if input.Topic != nil && !input.Topic.Match(e.Topic, row) {
		return false, nil
	}
	payload := e.Payload
	if input.MapsMessages() {
		if payload, err = input.Event(payload); payload == nil {
			return false, err
		}
	}
	if input.Topic == nil && input.ChangesOf == "" && decodeFlat(payload, input.Fields, row) {
		return true, nil
	}
	v, err := value.Parse(payload, value.DefaultLimits)
	if err != nil {
		return false, fmt.Errorf("the message is not JSON: %w", err)
	}
	if input.ChangesOf != "" { // the input is the change stream of a collection
		if v, hasRow = v.Get("after"); !hasRow {
			return false, nil
		}
	}
	if v.Kind() != value.KindObject {
		return false, fmt.Errorf("the message is %s, want an object with the fields of %s", v.Kind(), input.Name)
	}
	for i, f := range input.Fields {
		if input.Topic.Sets(i) { // Match has filled this field from the topic
			continue
		}
		x, found := v.Get(f.Name)
		if !found && f.Name == pipeline.WholeDocument && input.WholeDocument {
			x = value.String(v.String())
		}
		if !hasType(x, f.Type) {
			return false, fmt.Errorf("the field %s is %s, want %s", f.Name, abbreviate(x), f.Type)
		}
		row[i] = x
	}
	return true, nil
}

func hasType(v value.Value, t pipeline.Type) bool {
	if v.IsNull() {
		return true
	}
	switch t {
	case pipeline.String:
		return v.Kind() == value.KindString
	case pipeline.Int, pipeline.Long:
		_, isInteger := v.Int64()
		return isInteger && v.Kind() == value.KindNumber
	case pipeline.Double, pipeline.Float:
		return v.Kind() == value.KindNumber
	case pipeline.Bool:
		return v.Kind() == value.KindBool
	}
	return true
}

func abbreviate(v value.Value) string {
	const maxLen = 40
	if s := v.String(); len(s) <= maxLen {
		return s
	}
	return "a long " + v.Kind().String()
}
