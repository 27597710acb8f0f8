package queue

import (
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// A write that repeats the pending value of a counter or set has that value as its base, and so changes nothing. If the pending write is
// refused, the device must give the repeat the base of that write before it runs. So such a refusal ends the request.

// markRepeated sets Repeated in the tasks whose values a later task may repeat.
func markRepeated(tasks []task) {
	repeated := map[documentID]bool{}
	for i := len(tasks) - 1; i >= 0; i-- {
		t := &tasks[i]
		t.Repeated = (t.Cancel || t.Malformed != nil) && len(repeated) > 0 || // its writes are unknown
			slices.ContainsFunc(t.Writes, func(w Write) bool { return !w.Base.IsNull() && repeated[documentID{w.Collection, w.Key}] })
		for _, w := range t.Writes {
			if repeatsBase(w.Base, w.Document) {
				repeated[documentID{w.Collection, w.Key}] = true
			}
		}
	}
}

// repeatsBase reports whether a number or an array in sent equals its base.
func repeatsBase(base, sent value.Value) bool {
	if kind := sent.Kind(); kind == value.KindNumber || kind == value.KindArray {
		return value.Equal(base, sent)
	}
	return slices.ContainsFunc(sent.Members(), func(m value.Member) bool {
		inner, found := base.Get(m.Name)
		return found && repeatsBase(inner, m.Value)
	})
}

// endsRequest reports whether the device must see an outcome of the task before a later task runs.
func (t *task) endsRequest(o Outcome) bool { return t.Repeated && o.Code != "" }
