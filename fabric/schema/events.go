package schema

import (
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A collection with the option "events" publishes its changes to a stream. That stream has no stored definition. It is derived from
// the option, so merging concurrent schema changes never leaves one without the other.
//
// An epoch begins each time the option is turned on. Each epoch has a stream with a new identity (Collection.Generation), because
// some locations may have deleted the messages of the previous one.
//
// StreamSpec.CompleteFromMs is the time from which a stream is complete: all locations have the same messages from then on.

// ExtraEvents is the key of the option in CollectionSpec.Extra. Its value is {"turn": EPOCH, "stream": SETTINGS}. SETTINGS is a string
// with an encoded StreamSpec, and is empty if changes are not published.
const ExtraEvents = "events"

// ExtraEventSettings is the key of a second option, which holds later changes to the stream's settings, such as its retention. Its
// value has the form of ExtraEvents, and applies only to the epoch that it names. It merges separately from ExtraEvents, so that
// changing the settings never turns events back on after another location has turned them off.
const ExtraEventSettings = "eventsKept"

// epochBits is how many low bits of a stream's generation hold the epoch. The other bits hold the generation of the collection.
const epochBits = 12

func eventsText(epoch int64, stream *StreamSpec) string {
	text := ""
	if stream != nil {
		text = stream.text()
	}
	return string(value.AppendJSON(nil, value.Object(value.Member{Name: "turn", Value: value.Int(epoch)}, value.Member{Name: "stream", Value: value.String(text)})))
}

func readEventsText(text string) (epoch int64, stream *StreamSpec) {
	if text == "" {
		return 0, nil
	}
	d, _ := value.Parse([]byte(text), value.DefaultLimits)
	epoch, _ = integer(d, "turn")
	return epoch, readStream(textAt(d, "stream"))
}

func (c *Collection) eventsEpoch() int64 {
	epoch, _ := readEventsText(c.Extra[ExtraEvents])
	return epoch
}

// readEvents derives EventStream from the collection's options, if it publishes its changes. numbers supplies the number that
// identifies the stream in storage keys.
func (c *Collection) readEvents(numbers Numbers) {
	epoch, stream := readEventsText(c.Extra[ExtraEvents])
	if stream == nil || !c.HoldsDocuments() || c.Derived || c.Staged() {
		return
	}
	if settingsEpoch, settings := readEventsText(c.Extra[ExtraEventSettings]); settings != nil && settingsEpoch == epoch {
		settings.CompleteFromMs = max(settings.CompleteFromMs, stream.CompleteFromMs)
		stream = settings
	}
	c.Events = true
	c.EventStream = &Collection{CollectionSpec: CollectionSpec{Name: rows.EventsOf(c.Name), Type: DocumentCollection, Model: "DOC", Local: c.Local, System: c.System,
		AllowAsync: c.AllowAsync, Stream: stream}, Generation: c.Generation<<epochBits | uint32(epoch)&(1<<epochBits-1), Publisher: c.Identity(), Placement: c.Placement}
	c.EventStream.Number = numbers.CollectionNumber(c.EventStream.Identity())
}

// Publishing returns the value of ExtraEvents that turns the collection's events on or off. The clocks of locations differ by
// less than maxClockOffsetMs.
func (c *Collection) Publishing(on bool, wallMs, maxClockOffsetMs int64) string {
	if !on {
		return eventsText(c.eventsEpoch(), nil)
	}
	// CompleteFromMs is set to a time that no clock has reached yet.
	// Earlier messages can differ: a location that learns of several epochs at once keeps messages that others have deleted.
	return eventsText(c.eventsEpoch()+1, &StreamSpec{CompleteFromMs: wallMs + maxClockOffsetMs})
}

// EventSettingsText returns the value of ExtraEventSettings for a new declaration of the stream, which StreamSpec.EncodeChanged produces.
func (c *Collection) EventSettingsText(stream string) string {
	return eventsText(c.eventsEpoch(), readStream(stream))
}
