package schema

import (
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A collection with the option "events" publishes its changes to a stream: a Collection without a schema document. The stream is derived from
// the option, so a merge never leaves one without the other. Each time the option is turned on, the stream gets a new
// generation, because some locations may have deleted the messages of the previous one.

// ExtraEvents is the key of the option in CollectionSpec.Extra: {"turn": NUMBER, "stream": "as ExtraStream"}, with "" for the stream if
// changes are not published. The turn counts how often the option was turned on.
const ExtraEvents = "events"

// ExtraEventsKept holds changed settings of the stream, in the form of ExtraEvents, for the turn that it names. It is a separate
// register, so that changing the settings never turns events back on after another location has turned them off.
const ExtraEventsKept = "eventsKept"

// turnBits is how many low bits of a stream's generation hold the turn. The other bits hold the generation of the collection.
const turnBits = 12

func eventsText(turn int64, stream *StreamSpec) string {
	text := ""
	if stream != nil {
		text = stream.text()
	}
	return string(value.AppendJSON(nil, value.Object(value.Member{Name: "turn", Value: value.Int(turn)}, value.Member{Name: "stream", Value: value.String(text)})))
}

func readEventsText(text string) (turn int64, stream *StreamSpec) {
	if text == "" {
		return 0, nil
	}
	d, _ := value.Parse([]byte(text), value.DefaultLimits)
	turn, _ = integer(d, "turn")
	return turn, readStream(textAt(d, "stream"))
}

func (c *Collection) turn() int64 {
	turn, _ := readEventsText(c.Extra[ExtraEvents])
	return turn
}

// readEvents makes the stream of changes, if there is one.
func (c *Collection) readEvents(numbers Numbers) {
	turn, stream := readEventsText(c.Extra[ExtraEvents])
	if stream == nil || !c.HoldsDocuments() || c.Derived {
		return
	}
	if settingsTurn, settings := readEventsText(c.Extra[ExtraEventsKept]); settings != nil && settingsTurn == turn {
		settings.Whole = max(settings.Whole, stream.Whole)
		stream = settings
	}
	c.Events = true
	c.EventStream = &Collection{CollectionSpec: CollectionSpec{Name: rows.EventsOf(c.Name), Type: DocumentCollection, Model: "DOC", Local: c.Local, System: c.System,
		AllowAsync: c.AllowAsync, Stream: stream}, Generation: c.Generation<<turnBits | uint32(turn)&(1<<turnBits-1), Publisher: c.Identity(), Placement: c.Placement}
	c.EventStream.Number = numbers.CollectionNumber(c.EventStream.Identity())
}

// Publishing returns the ExtraEvents that turn the collection's events on or off. The clocks of locations differ by less than aheadMs.
func (c *Collection) Publishing(on bool, wallMs, aheadMs int64) string {
	if !on {
		return eventsText(c.turn(), nil)
	}
	// A location that learns of several turns at once keeps messages that others have deleted.
	return eventsText(c.turn()+1, &StreamSpec{Whole: wallMs + aheadMs})
}

// KeepingEvents returns the value of ExtraEventsKept for a new declaration of the stream, which StreamSpec.Changed produces.
func (c *Collection) KeepingEvents(stream string) string {
	return eventsText(c.turn(), readStream(stream))
}
