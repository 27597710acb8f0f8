package redis

import (
	"errors"
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// EventsSetting is the name of the setting that holds the EventFlags.
const EventsSetting = "notify-keyspace-events"

// EventFlags chooses classes of keyspace events, and the channels on which they appear.
type EventFlags uint16

// The flags, in the order of flagLetters.
const (
	genericEvents EventFlags = 1 << iota
	stringEvents
	listEvents
	setEvents
	hashEvents
	sortedSetEvents
	ExpiryEvents
	evictionEvents // there are none, since nothing is evicted
	streamEvents
	moduleEvents // likewise
	OnKeyspaceChannel
	OnKeyeventChannel

	allEvents = OnKeyspaceChannel - 1
)

const flagLetters = "g$lshzxetdKE"

// ParseEventFlags reads a value of EventsSetting. It refuses the classes that no command reports.
func ParseEventFlags(text string) (flags EventFlags, _ error) {
	for _, letter := range text {
		switch at := strings.IndexRune(flagLetters, letter); {
		case at >= 0:
			flags |= 1 << at
		case letter == 'A':
			flags |= allEvents
		case letter == 'm':
			return 0, errors.New("events for missed keys are not supported: leave out the flag m")
		case letter == 'n':
			return 0, errors.New("events for new keys are not supported: leave out the flag n")
		default:
			return 0, fmt.Errorf("%q is no flag: use those of A%s", letter, flagLetters)
		}
	}
	return flags, nil
}

// String returns the form that CONFIG GET has in Redis.
func (f EventFlags) String() string {
	var text []byte
	if f&allEvents == allEvents {
		text, f = append(text, 'A'), f&^allEvents
	}
	for at := range len(flagLetters) {
		if f&(1<<at) != 0 {
			text = append(text, flagLetters[at])
		}
	}
	return string(text)
}

// IsOn reports whether the flags name both a class and a channel.
func (f EventFlags) IsOn() bool { return f&allEvents != 0 && f&^allEvents != 0 }

// Event says what has happened to a key.
type Event struct {
	Name, Key string
	ExpiredMs int64 // the stored expiry that an event "expired" reports; otherwise 0
}

// Expired returns the event for the removal of a key that has expired at the given time.
func Expired(key string, atMs int64) Event { return Event{"expired", key, atMs} }

// eventBytes is the memory of an event besides its key.
const eventBytes = 48

// EventLog is a Keyspace that collects the events of the commands that run on it. On any other Keyspace they report none.
type EventLog struct {
	Keyspace
	Flags EventFlags
	// ExpiredAt returns the expiry of a key that is hidden and not yet removed, or 0. A write removes such a key.
	ExpiredAt func(key string) int64

	Events []Event
	Bytes  int // of Events
}

func (l *EventLog) add(class EventFlags, e Event) {
	if l.Flags&class != 0 {
		l.Events, l.Bytes = append(l.Events, e), l.Bytes+len(e.Key)+eventBytes
	}
}

func (l *EventLog) beforeWrite(key string) {
	if atMs := l.ExpiredAt(key); atMs != 0 {
		l.add(ExpiryEvents, Expired(key, atMs))
	}
}

// Put implements Keyspace.
func (l *EventLog) Put(key string, t rediskey.Type, member, value string) {
	l.beforeWrite(key)
	l.Keyspace.Put(key, t, member, value)
}

// PutScore implements Keyspace.
func (l *EventLog) PutScore(key, member, score string, condition rediskey.Condition) {
	l.beforeWrite(key)
	l.Keyspace.PutScore(key, member, score, condition)
}

// Increment implements Keyspace.
func (l *EventLog) Increment(key string, t rediskey.Type, member, result string) {
	l.beforeWrite(key)
	l.Keyspace.Increment(key, t, member, result)
}

// Insert implements Keyspace.
func (l *EventLog) Insert(key string, index int64, value string) {
	l.beforeWrite(key)
	l.Keyspace.Insert(key, index, value)
}

// logsEvents guards the reads that only an event needs.
func logsEvents(ks Keyspace) bool {
	_, logs := ks.(*EventLog)
	return logs
}

func notify(ks Keyspace, class EventFlags, name, key string) {
	if l, logs := ks.(*EventLog); logs {
		l.add(class, Event{Name: name, Key: key})
	}
}

// notifyRemoval reports that a container has lost members, and then its deletion if those were the last.
func notifyRemoval(ks Keyspace, t rediskey.Type, name, key string) {
	if notify(ks, classOf(t), name, key); logsEvents(ks) && ks.Size(key) == 0 {
		notify(ks, genericEvents, "del", key)
	}
}

// deleteKey deletes a key on behalf of the client, rather than to replace it.
func deleteKey(ks Keyspace, key string) (existed bool) {
	if existed = ks.Delete(key); existed {
		notify(ks, genericEvents, "del", key)
	}
	return existed
}

func classOf(t rediskey.Type) EventFlags {
	switch t {
	case rediskey.String:
		return stringEvents
	case rediskey.List:
		return listEvents
	case rediskey.Set:
		return setEvents
	case rediskey.Hash:
		return hashEvents
	case rediskey.SortedSet:
		return sortedSetEvents
	}
	return streamEvents
}
