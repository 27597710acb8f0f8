package api

import (
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/api/feedfilter"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
)

// Gob matches fields by name, so the samples have the names and types of version 1.
func TestTailsOfVersion1(t *testing.T) {
	t.Parallel()
	type at struct {
		Position, Hint string
		Limit          int
		Wait           bool
	}
	type request struct {
		Source string
		At     at
	}
	type verdict struct {
		Document                                                          uint64
		Effect                                                            uint8
		Visible, Assumed, Tracked, Shows, Classified, IsWrite, Superseded bool
	}
	type change struct{ Verdict verdict }
	type item struct{ Changes []change }
	type entry struct {
		Position, Hint string
		Item           item
	}
	type page struct {
		Entries                []entry
		Position, Hint, Member string
		More, Quiet, Alone     bool
		Mark                   uint64
	}
	hint := (&changesHint{true, true, clock.Origin(2), 3, []string{"t"}}).String()
	if hint != `{"replay":true,"caughtUp":true,"replica":2,"end":3,"ahead":["t"]}` || changesTail != "tail-changes/1" || messagesTail != "tail-messages/1" {
		t.Errorf("the hint %s, of the calls %s and %s", hint, changesTail, messagesTail)
	}
	read := feedfilter.Verdict{Document: 7, Effect: feedfilter.Insert, Visible: true, Assumed: true, Tracked: true, Shows: true, Classified: true, IsWrite: true, Superseded: true}
	for _, c := range []struct{ sample, want any }{
		{request{"s", at{"p", "h", 16, true}}, tailRequest[string]{"s", tail.Request{Position: "p", Hint: "h", Limit: 16, Wait: true}}},
		{
			page{[]entry{{"p", "h", item{[]change{{verdict{7, 1, true, true, true, true, true, true, true}}}}}}, "q", "i", "fra", true, true, true, 5},
			tail.Page[regionChanges]{Entries: []tail.Entry[regionChanges]{{Position: "p", Hint: "h", Item: regionChanges{Changes: []regionChange{{Verdict: &read}}}}},
				Position: "q", Hint: "i", Member: "fra", More: true, Quiet: true, Alone: true, Mark: 5},
		},
	} {
		got := reflect.New(reflect.TypeOf(c.want))
		message, err := regionfeed.Encode(c.sample)
		if err == nil {
			err = regionfeed.Decode(message, got.Interface())
		}
		if err != nil || !reflect.DeepEqual(got.Elem().Interface(), c.want) {
			t.Errorf("read %+v, %v; want %+v", got.Elem(), err, c.want)
		}
	}
}
