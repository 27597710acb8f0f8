// Package subscription decides which consumer of a stream receives which message, and tracks which messages are done.
//
// A subscription is a consumer group, with the modes of Apache Pulsar. It is either local to one location, or global: shared by the
// locations and split into partitions. A Machine is the state machine of a local subscription or of one partition. It has no goroutine,
// clock or disk. Its caller, the runner,
//
//   - feeds it messages in the order of the stream: Wanted says which, Offer takes them;
//   - tells it of consumers, of acknowledgements and of the time: Join, SetLimit, Leave, Done, Fail, Tick;
//   - sends what Next returns, and stores what Position returns, followed by MarkStored.
//
// The window is the limited set of messages in memory. Messages that wait for a delay or a retry could fill it and stall the rest.
// So package parking "parks" them on disk (see Park), and "recalls" them into the window, under a new ID, when they are due.
//
// # Guarantees
//
//   - A message is delivered until a consumer acknowledges it or it has used up its attempts. Then Next returns it once more, for
//     the dead-letter stream.
//   - While a consumer has a message, no other consumer receives it, unless the timeout for acknowledgements has passed.
//   - The number of failed attempts is stored before the next delivery, so a message that crashes the server still runs out
//     of attempts.
//   - A Machine that starts from a stored position delivers every message that was not done at that time, and no message that was.
//   - Exclusive, Failover: one consumer receives all messages, in order. KeyShared: one consumer at a time has the messages of
//     a key, and receives them in order. While a message awaits a retry, later messages of its key are not delivered.
//
// # Not guaranteed
//
//   - Order after a failed attempt: later messages may already be in flight. Only KeyShared holds back the others.
//   - That a message is handled once: an acknowledgement that was not stored before a crash is lost. For that, the caller stores
//     the position in the transaction that holds the results: PrepareAck, Position, then FinishAck.
//
// A Machine belongs to one goroutine.
package subscription

import (
	"errors"
	"maps"
	"time"

	"github.com/selvedge-db/selvedge/clock"
)

// Mode specifies how consumers share the messages.
type Mode uint8

// The modes.
const (
	Exclusive Mode = iota // one consumer; others are refused
	Failover              // one consumer at a time; the next takes over when it leaves
	Shared                // each message goes to one consumer that has room for it
	KeyShared             // each key belongs to one consumer while it has messages in flight
)

// Cumulative reports whether the mode allows cumulative acknowledgements.
func (m Mode) Cumulative() bool { return m == Exclusive || m == Failover }

// Config is what a subscription declares.
type Config struct {
	Mode       Mode
	Timeout    time.Duration // a message that is not acknowledged within this time is delivered again; 0 for no timeout
	Backoff    time.Duration // the wait before the second delivery; doubles with each failed attempt
	MaxBackoff time.Duration
	Attempts   uint16 // deliveries before a message goes to the dead-letter stream; 0 for any number
	Window     int    // unfinished messages in memory: delivered, delayed, or waiting
	Parks      bool   // parking is possible: Park may select delayed and failed messages
}

// Message is what the machine needs to know of a message.
type Message struct {
	ID       ID
	Stamp    clock.Stamp   // of the transaction that published it
	Offset   ID            // for DoneUpTo: the original ID of a recalled message in the stream; zero if the stream has deleted it
	Key      uint64        // hash of its key; 0 for none
	Delay    time.Duration // before its first delivery, or before the retry of a recalled message
	Failed   uint16        // attempts of a recalled message
	Parking  Parking       // unless NotParked, the message is selected for parking at once
	FailedBy uint64        // the consumer of its last delivery, which may still acknowledge it; 0 for none
	Done     bool          // no consumer wants this message, nor the earlier ones that were not offered
}

// Delivery is a message for a consumer, or for the dead-letter stream.
type Delivery struct {
	Consumer uint64
	ID       ID
	Failed   uint16 // earlier attempts
	Dead     bool   // no consumer: the message goes to the dead-letter stream, then the runner calls Done
}

// Errors that the Machine returns.
var (
	ErrExclusiveInUse = errors.New("the subscription is exclusive and has a consumer")
	ErrUndelivered    = errors.New("the message was not delivered since the location started: it will be delivered again")
	ErrCumulative     = errors.New("cumulative acknowledgements need an exclusive or failover subscription")
)

// state is the delivery state of a message in the window.
type state uint8

const (
	ready          state = iota
	delayed              // until item.deadline
	sent                 // to item.consumer, until item.deadline if there is a timeout
	failedUnstored       // the failed attempt is not stored yet
	deadLettering        // on its way to the dead-letter stream
	committing           // a transaction that acknowledges it is being committed
	parking              // it leaves the window when its parked copy is committed
	done
)

// item is a message of the window. Lists of messages refer to it by number: window.first plus its index in window.items.
type item struct {
	id             ID
	offset         ID // in the stream; it differs from id only for a recalled message
	stamp          clock.Stamp
	key            uint64
	deadline       time.Duration
	consumer       *consumer // the consumer that holds the message or that it waits for; nil for none
	change         uint64    // in state failedUnstored, the value of Machine.changes that must be stored before the message proceeds
	failedAttempts uint16
	state          state
	parking        Parking
	timedOut       bool   // its last delivery has ended with a timeout
	delivered      bool   // at least once
	lastConsumer   uint64 // the consumer that it was delivered to last
	failedBy       uint64 // the value of lastConsumer before parking cleared it
}

type consumer struct {
	number   uint64
	limit    int      // messages that it takes at once
	inFlight int      // messages that it was sent and has not acknowledged
	queue    []uint64 // with KeyShared, the messages of its keys that wait until it has room, in order
}

// keyOwner is the consumer that a key is bound to, for as long as the consumer has messages with that key.
type keyOwner struct {
	consumer *consumer
	messages int
}

const never = time.Duration(1<<63 - 1)

// Machine is the state of a subscription or partition.
type Machine struct {
	Config
	now        time.Duration
	consumers  []*consumer // in the order of joining
	roundRobin int         // index of the consumer that was tried last
	keyOwners  map[uint64]*keyOwner
	blocked    blockedKeys

	window
	mayPark      bool          // see MayPark
	dead         []uint64      // messages in state deadLettering that Next has not returned
	nextDeadline time.Duration // no item is due before this time

	pendingAttempts  map[ID]uint16 // failed attempts of the stored position's unacknowledged messages, until they are offered
	laterAttempts    map[ID]uint16 // failed attempts of messages after the stored position, until they are offered
	retries          Retries       // when the failed messages may be delivered again
	lastOffered      ID            // the last message that was offered
	changes          uint64        // counts the changes of the position
	storedChange     uint64        // the last change that is stored
	unstoredFailures []uint64      // items in state failedUnstored, in the order of their changes
}

// Retries says when failed messages may be delivered again. Positions do not store these times, because they refer to the runner's monotonic clock.
type Retries map[ID]time.Duration

// New starts a machine at a stored position. The zero Position is the beginning of the stream.
func New(c Config, p Position) *Machine {
	m := &Machine{Config: c, nextDeadline: never, keyOwners: map[uint64]*keyOwner{}, lastOffered: p.Upto, window: window{doneUpTo: p.Upto, numbers: map[ID]uint64{}}}
	if c.Mode == KeyShared {
		m.blocked = blockedKeys{}
	}
	if len(p.Left) > 0 {
		m.pendingAttempts = make(map[ID]uint16, len(p.Left))
		for _, l := range p.Left {
			m.pendingAttempts[l.ID] = l.Failed
		}
	}
	return m
}

// Wanted says which messages the machine can take next. If the stored position left messages unacknowledged, it lists them
// in pending. Otherwise the machine takes up to limit messages that follow the ID after.
func (m *Machine) Wanted() (pending []ID, after ID, limit int) {
	for id := range m.pendingAttempts {
		pending = append(pending, id)
	}
	sortIDs(pending)
	return pending, m.lastOffered, max(0, m.Window-len(m.items)+m.doneCount)
}

// Offer takes the messages that Wanted asked for, in order. Those that the stream has deleted are left out. If Wanted
// lists no pending messages, Offer also takes recalled ones.
func (m *Machine) Offer(messages []Message) {
	if len(m.pendingAttempts) > len(messages) {
		m.changes++ // messages that the stream has deleted drop out of the position
	}
	for _, msg := range messages {
		it := item{id: msg.ID, offset: msg.ID, stamp: msg.Stamp, key: msg.Key, failedBy: msg.FailedBy, failedAttempts: max(msg.Failed, m.pendingAttempts[msg.ID], m.laterAttempts[msg.ID])}
		delete(m.laterAttempts, msg.ID)
		if msg.ID.Recalled() {
			it.offset = msg.Offset
		}
		if it.deadline = m.retries[msg.ID]; it.failedAttempts == 0 || msg.ID.Recalled() {
			it.deadline = m.now + msg.Delay
		}
		switch {
		case msg.Done:
			it.state, it.delivered = done, msg.FailedBy != 0
			m.doneCount++
			m.changes++
		case msg.Parking != NotParked:
			it.state, it.parking = parking, msg.Parking
		case m.Attempts > 0 && it.failedAttempts >= m.Attempts:
			it.state = deadLettering
			m.dead = append(m.dead, m.first+uint64(len(m.items)))
		case msg.Delay > 0 && it.failedAttempts == 0:
			it.state = delayed
			m.nextDeadline = min(m.nextDeadline, it.deadline)
		case it.failedAttempts > 0 && it.deadline > m.now:
			it.state = delayed
			m.nextDeadline = min(m.nextDeadline, it.deadline)
			m.blocked.block(it.key, m.first+uint64(len(m.items)))
		}
		m.mayPark = m.mayPark || it.state == delayed || m.blocked[it.key] != nil
		m.numbers[it.id] = m.first + uint64(len(m.items))
		m.items = append(m.items, it)
		if !msg.ID.Recalled() && m.lastOffered.Less(msg.ID) {
			m.lastOffered = msg.ID
		}
	}
	m.pendingAttempts, m.retries = nil, nil
	m.trim()
}

// RestoreRetries sets the retry times from the machine that stored the position. It has to be called before Offer.
func (m *Machine) RestoreRetries(retries Retries) { m.retries = retries }

// RestoreAttempts sets the failed attempts of messages after the position. The machine keeps the map.
func (m *Machine) RestoreAttempts(attempts map[ID]uint16) { m.laterAttempts = attempts }

// Retries returns the failed messages that wait for another delivery.
func (m *Machine) Retries() Retries {
	out := maps.Clone(m.retries)
	for i := range m.items {
		if it := &m.items[i]; it.failedAttempts > 0 && !it.id.Recalled() && it.remainingDelay(m.now) > 0 {
			if out == nil {
				out = Retries{}
			}
			out[it.id] = it.deadline
		}
	}
	return out
}

// Truncate marks the messages with stamps below before as done, including those that consumers hold. Messages that are selected for
// parking are left to package parking, which discards them. The caller must have no commit in flight.
func (m *Machine) Truncate(before clock.Stamp) {
	for i := range m.items {
		if it := &m.items[i]; it.stamp.Less(before) && it.state != parking {
			m.markDone(it)
		}
	}
	m.trim()
}

// trim drops the leading messages of the window that are done, and the other done ones once they are as many as half a window.
func (m *Machine) trim() {
	n := 0
	for ; n < len(m.items) && m.items[n].state == done; n++ {
		m.forget(m.items[n].id)
	}
	m.items = m.items[n:]
	m.first += uint64(n)
	m.unexamined = max(m.unexamined, m.first)
	if len(m.items) == 0 && len(m.pendingAttempts) == 0 {
		m.doneUpTo = m.lastOffered
	}
	if m.doneCount <= m.Window/2 {
		return
	}
	lists := []*[]uint64{&m.dead, &m.unstoredFailures}
	for _, c := range m.consumers {
		lists = append(lists, &c.queue)
	}
	for _, k := range m.blocked {
		lists = append(lists, &k.awaitingRetry, &k.held)
	}
	m.compact(lists)
}

// Tick advances the time. Messages whose delay or timeout has ended can be delivered again.
func (m *Machine) Tick(now time.Duration) {
	m.now = max(m.now, now)
	if m.now < m.nextDeadline {
		return
	}
	m.nextDeadline = never
	for i := range m.items {
		it := &m.items[i]
		number := m.first + uint64(i)
		switch {
		case it.state == delayed && it.deadline <= m.now:
			it.state = ready
			m.requeue(m.blocked.unblock(it.key, number)...)
			if number < m.unexamined {
				m.requeue(number)
			}
		case it.state == sent && m.Timeout > 0 && it.deadline <= m.now:
			m.fail(number, 0)
			it.timedOut = true
		case it.state == delayed, it.state == sent && m.Timeout > 0:
			m.nextDeadline = min(m.nextDeadline, it.deadline)
		}
	}
}

// NextDeadline returns when Tick next has work to do, unless something else happens first.
func (m *Machine) NextDeadline() (at time.Duration, ok bool) {
	return m.nextDeadline, m.nextDeadline != never
}
