package check

import (
	"maps"
	"math"
	"slices"

	"github.com/anishathalye/porcupine"
)

// Registers records the reads and writes of strongly consistent documents in a simulation, and checks that each document behaves as a
// linearizable register. One location at a time owns such a document, and only that location writes it.
type Registers struct {
	documents map[string][]*Access
	forgotten map[string]bool
	clock     int64 // a logical clock that advances with each call and reply
}

// Access is one read or write of a document that holds a number. Zero means an absent document.
type Access struct {
	registers            *Registers
	site                 string // the location at which the operation was requested
	write                bool
	value                int64
	callTime, returnTime int64 // returnTime is 0 until the reply
}

// Read records the start of a read.
func (r *Registers) Read(site, document string) *Access {
	return r.begin(document, &Access{site: site})
}

// Write records the start of a write. n must be unique for the document.
func (r *Registers) Write(site, document string, n int64) *Access {
	return r.begin(document, &Access{site: site, write: true, value: n})
}

func (r *Registers) begin(document string, a *Access) *Access {
	if r.documents == nil {
		r.documents = map[string][]*Access{}
	}
	r.clock++
	a.registers, a.callTime = r, r.clock
	if !r.forgotten[document] {
		r.documents[document] = append(r.documents[document], a)
	}
	return a
}

// Complete records the reply to an operation. A read calls CompleteRead instead.
func (a *Access) Complete() {
	a.registers.clock++
	a.returnTime = a.registers.clock
}

// CompleteRead records the reply to a read.
func (a *Access) CompleteRead(n int64) { a.value = n; a.Complete() }

// MarkRefused records that a write certainly had no effect. It then looks like an unanswered read, which Check skips.
func (a *Access) MarkRefused() { a.write = false }

// Forget excludes a document from all checks, because its owning location was lost or rolled back with writes that no other
// location has.
func (r *Registers) Forget(document string) {
	delete(r.documents, document)
	if r.forgotten == nil {
		r.forgotten = map[string]bool{}
	}
	r.forgotten[document] = true
}

// Check reports each document whose history is not linearizable, and returns the number of operations checked.
func (r *Registers) Check(report *Report) (checked uint64) {
	model := porcupine.Model{
		Init: func() any { return int64(0) },
		Step: func(state, input, output any) (bool, any) {
			if written := input.(int64); written != 0 {
				return true, written
			}
			return state == output, state
		},
	}
	for _, document := range slices.Sorted(maps.Keys(r.documents)) {
		var history []porcupine.Operation
		for _, a := range r.documents[document] {
			switch {
			case a.write && a.returnTime == 0: // it may happen at any time, or never
				history = append(history, porcupine.Operation{Input: a.value, Call: a.callTime, Output: a.value, Return: math.MaxInt64})
			case a.write:
				history = append(history, porcupine.Operation{Input: a.value, Call: a.callTime, Output: a.value, Return: a.returnTime})
			case a.returnTime != 0:
				history = append(history, porcupine.Operation{Input: int64(0), Call: a.callTime, Output: a.value, Return: a.returnTime})
			}
		}
		checked += uint64(len(history))
		if porcupine.CheckOperations(model, history) {
			continue
		}
		failing := shortestFailingPrefix(model, history)
		report.Fail(Linearizability, r.documents[document][0].site, "%s: no order explains %d operations; the last of them gave %v, asked at %d, answered at %d",
			document, failing, history[failing-1].Output, history[failing-1].Call, history[failing-1].Return)
	}
	return checked
}

// shortestFailingPrefix sorts a history by reply time, and returns the length of its shortest prefix that is not
// linearizable.
func shortestFailingPrefix(model porcupine.Model, history []porcupine.Operation) int {
	slices.SortFunc(history, func(a, b porcupine.Operation) int {
		return int(min(a.Return, math.MaxInt32) - min(b.Return, math.MaxInt32))
	})
	low, high := 1, len(history)
	for low < high {
		part := slices.Clone(history[:(low+high)/2])
		for _, later := range history[len(part):] { // a write that was not answered yet may have been read
			if later.Input != int64(0) {
				later.Return = math.MaxInt64
				part = append(part, later)
			}
		}
		if porcupine.CheckOperations(model, part) {
			low = (low+high)/2 + 1
		} else {
			high = (low + high) / 2
		}
	}
	return low
}
