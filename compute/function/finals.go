package function

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/unicode15"
	"github.com/selvedge-db/selvedge/value"
)

// A function that seals an increasing field is called when the value is final. Until then the call is stored among the function's timers, so
// it is replicated, moved, erased and dropped as they are. It has no due time, and its id sorts after theirs.

// finalMark begins the ids of such calls.
const finalMark = "final"

// IsFinalCallID reports whether an id among a function's timers is that of a FinalCall.
func IsFinalCallID(id string) bool { return strings.HasPrefix(id, finalMark) }

// FinalCall is a call that waits until a sealed field is final.
type FinalCall struct {
	ID                     string
	Collection, Key, Field string
	Subject                string // as in Timer
	Routed                 bool   // a Timer in its place would have a Region
}

// Describe returns the members that name the field.
func (c *FinalCall) Describe() value.Value {
	return value.Object().With("collection", value.String(c.Collection)).With("key", value.String(c.Key)).With("field", value.String(c.Field))
}

// AwaitFinal returns the write that stores the call. Its key follows from the field, so the calls of concurrent seals merge into one.
func (f *Function) AwaitFinal(c *FinalCall, nowMs int64) fabric.Write {
	doc := value.Object().With("value", c.Describe()).With("routed", value.Bool(c.Routed)).With("expireAt", value.Int(nowMs/1000+timerRetentionSeconds))
	if c.Subject != "" {
		doc = doc.With("subject", value.String(c.Subject))
	}
	sum := sha256.Sum256([]byte(unicode15.Sprintf("%q", []string{c.Collection, c.Key, c.Field})))
	return fabric.NewWrite(fabric.Upsert, Timers, fmt.Sprintf("%s%s%x", TimerPrefix(f.Name, f.Tag()), finalMark, sum[:12]), doc)
}

// AsTimer returns the timer that stands for the call in the stream of timers, without its value. regionName is the region that stores the call.
func (c *FinalCall) AsTimer(sealedMs int64, regionName string) Timer {
	// The digits come before the mark, because an erasure knows a fired timer by them (fabric.DerivedSubjects).
	t := Timer{ID: fmt.Sprintf("%014d-%s%s", sealedMs, strings.TrimPrefix(c.ID, finalMark), finalMark), Due: sealedMs, Subject: c.Subject}
	if c.Routed && regionName != "" {
		t.ID += "-" + regionName
	}
	return t
}

// IsFiredFinalID reports whether id can come from AsTimer with this time.
func IsFiredFinalID(id string, sealedMs int64) bool {
	parts := strings.SplitN(id, "-", 3)
	return IsTimerID(id, sealedMs) && strings.HasSuffix(parts[1], finalMark)
}

// FinalCalls returns the waiting calls among the timers with a key prefix.
func FinalCalls(v *fabric.View, prefix string) (out []FinalCall, err error) {
	var readErr error
	err = v.Each(Timers, prefix+finalMark, false, func(d fabric.Document) bool {
		if !strings.HasPrefix(d.Key, prefix+finalMark) {
			return false
		}
		var call *FinalCall
		if call, readErr = decodeFinalCall(v, prefix, d); call != nil {
			out = append(out, *call)
		}
		return readErr == nil
	})
	if err == nil {
		err = readErr
	}
	return out, err
}

// FindFinalCall returns one waiting call, or nil.
func FindFinalCall(v *fabric.View, prefix, id string) (*FinalCall, error) {
	d, found, err := v.Get(Timers, prefix+id)
	if !found || err != nil {
		return nil, err
	}
	return decodeFinalCall(v, prefix, d)
}

// decodeFinalCall returns nil for a call that waits for the move of its data subject.
func decodeFinalCall(v *fabric.View, prefix string, d fabric.Document) (*FinalCall, error) {
	content, err := d.Value()
	if err != nil {
		return nil, err
	}
	if moving, err := v.IsTimerMoving(content); moving || err != nil {
		return nil, err
	}
	text := func(path ...string) string {
		member, _ := content.At(path)
		return strings.Clone(member.Str())
	}
	routed, _ := content.Get("routed")
	return &FinalCall{ID: strings.Clone(d.Key[len(prefix):]), Collection: text("value", "collection"), Key: text("value", "key"), Field: text("value", "field"),
		Subject: text("subject"), Routed: routed.Bool()}, nil
}
