// Package subscription decides which consumer of a stream receives which message, and tracks which messages are done.
//
// A Machine is one slice of one subscription. It is a step machine: no goroutine, clock or disk. Its runner
//
//   - feeds it messages in the order of the slice: Wanted says which, Offer takes them;
//   - tells it of consumers, of acknowledgements and of the time: Join, Allow, Leave, Done, Fail, Tick;
//   - sends what Next returns, and stores what Position returns, followed by Stored.
//
// # Guarantees
//
//   - A message is delivered until a consumer acknowledges it or it has used up its attempts. Then Next returns it once more, for
//     the dead-letter stream.
//   - While a consumer has a message, no other consumer receives it, unless the timeout for acknowledgements has passed.
//   - The number of failed attempts is stored before the next delivery, so a message that kills its location still runs out
//     of attempts.
//   - A Machine that starts from a stored position delivers every message that was not done at that time, and no message that was.
//   - Exclusive, Failover: one consumer receives all messages, in order. KeyShared: one consumer at a time has the messages of
//     a key, and receives them in order. While a message awaits a retry, later messages of its key are not delivered.
//
// # Not guaranteed
//
//   - Order after a failed attempt: messages behind it may be under way already. Only KeyShared holds back the others.
//   - That a message is handled once: an acknowledgement that was not stored before a crash is lost. For that, the caller stores
//     the position in the transaction that holds the results: Settle, Position, then Settled.
//
// A Machine belongs to one goroutine.
package subscription

import (
	"errors"
	"maps"
	"time"
)

// Mode says how consumers share the messages.
type Mode uint8

// The modes.
const (
	Exclusive Mode = iota // one consumer; others are refused
	Failover              // one consumer at a time; the next takes over when it leaves
	Shared                // each message goes to one consumer that has credit
	KeyShared             // each key belongs to one consumer while messages of it are under way
)

// Config is what a subscription declares.
type Config struct {
	Mode        Mode
	Timeout     time.Duration // for an acknowledgement; then the message is delivered again. 0 for none
	Backoff     time.Duration // before the second delivery; doubles with each failed attempt
	BackoffMost time.Duration
	Attempts    uint16 // deliveries before a message goes to the dead-letter stream; 0 for any number
	Window      int    // messages in memory: delivered, delayed, or waiting
}

// backoff is the delay after so many failed attempts.
func (c *Config) backoff(failed uint16) time.Duration {
	d := c.Backoff
	for ; failed > 1 && d < c.BackoffMost; failed-- {
		d *= 2
	}
	return min(d, c.BackoffMost)
}

// Message is what the machine needs to know of a message.
type Message struct {
	ID    ID
	Key   uint64        // hash of its key; 0 for none
	Delay time.Duration // before its first delivery
	Done  bool          // no consumer wants it, nor those before it that are not offered
}

// Delivery is a message for a consumer, or for the dead-letter stream.
type Delivery struct {
	Consumer uint64
	ID       ID
	Failed   uint16 // earlier attempts
	Dead     bool   // no consumer: the message goes to the dead-letter stream, then the runner calls Done
}

// The reasons for a refusal.
var (
	ErrTaken       = errors.New("the subscription is exclusive and has a consumer")
	ErrUndelivered = errors.New("the message was not delivered since the location started: it will be delivered again")
	ErrCumulative  = errors.New("cumulative acknowledgements need an exclusive or failover subscription")
)

type state uint8

const (
	waiting  state = iota
	delayed        // until item.until
	sent           // to item.consumer, until item.until if there is a timeout
	counted        // the failed attempt is not stored yet
	dying          // on its way to the dead-letter stream
	settling       // a transaction that acknowledges it is being committed
	done
)

// item is a message of the window.
type item struct {
	id       ID
	key      uint64
	until    time.Duration
	consumer *consumer // that has it, or for which it waits; nil for none
	change   uint64    // the number of the change that has to be stored before it goes on, in state counted
	failed   uint16
	state    state
	was      bool   // delivered at least once
	last     uint64 // the consumer that it was delivered to last
}

type consumer struct {
	number uint64
	most   int      // messages that it takes at once
	has    int      // messages that it was sent and has not acknowledged
	queue  []uint64 // KeyShared: messages of its keys that wait until it takes more, in order
}

// owner is the consumer of a key, as long as messages of the key are with it.
type owner struct {
	consumer *consumer
	messages int
}

const never = time.Duration(1<<63 - 1)

// Machine is a slice of a subscription. Messages are numbered in the order in which they were offered.
type Machine struct {
	Config
	now       time.Duration
	consumers []*consumer // in the order of joining
	turn      int         // Shared: the consumer that is asked first
	owners    map[uint64]*owner
	blocked   blockedKeys

	items []item        // the window, in order; the first is not done
	first uint64        // number of items[0]
	fresh uint64        // number of the first message that Next has not looked at
	again []uint64      // messages before fresh that can be delivered
	mixed bool          // again is not in order
	dead  []uint64      // messages in state dying that Next has not returned
	wake  time.Duration // no item has to be looked at before

	left     map[ID]uint16 // failed attempts of messages that the stored position left behind, until they are offered
	tried    map[ID]uint16 // failed attempts of messages behind the stored position, until they are offered
	retries  Retries       // when those may be delivered again
	passed   ID            // the last message that was offered
	before   ID            // all messages up to here are done, but those in left and in the window
	changes  uint64        // of the position
	stored   uint64        // the last change that is stored
	unstored []uint64      // items in state counted, in the order of their changes
}

// Retries says when messages with failed attempts may be delivered again. Positions do not store it, as it is a time of the runner's clock.
type Retries map[ID]time.Duration

// New starts a machine at a stored position. The zero Position is the beginning of the stream.
func New(c Config, p Position) *Machine {
	m := &Machine{Config: c, wake: never, owners: map[uint64]*owner{}, passed: p.Upto, before: p.Upto}
	if c.Mode == KeyShared {
		m.blocked = blockedKeys{}
	}
	if len(p.Left) > 0 {
		m.left = make(map[ID]uint16, len(p.Left))
		for _, l := range p.Left {
			m.left[l.ID] = l.Failed
		}
	}
	return m
}

// Wanted says which messages the machine can take: these if there are any, which an earlier position left behind, else up to
// `most` messages after `after`.
func (m *Machine) Wanted() (these []ID, after ID, most int) {
	for id := range m.left {
		these = append(these, id)
	}
	sortIDs(these)
	return these, m.passed, max(0, m.Window-len(m.items))
}

// Offer takes the messages that Wanted asked for, in order. Those that the stream has no more are left out.
func (m *Machine) Offer(messages []Message) {
	if len(m.left) > len(messages) {
		m.changes++ // messages that are gone leave the position
	}
	for _, one := range messages {
		it := item{id: one.ID, key: one.Key, failed: max(m.left[one.ID], m.tried[one.ID])}
		delete(m.tried, one.ID)
		switch {
		case one.Done:
			it.state = done
			m.changes++
		case m.Attempts > 0 && it.failed >= m.Attempts:
			it.state = dying
			m.dead = append(m.dead, m.first+uint64(len(m.items)))
		case one.Delay > 0 && it.failed == 0:
			it.state = delayed
			it.until = m.now + one.Delay
			m.wake = min(m.wake, it.until)
		case it.failed > 0 && m.retries[one.ID] > m.now:
			it.state, it.until = delayed, m.retries[one.ID]
			m.wake = min(m.wake, it.until)
			m.blocked.block(it.key, m.first+uint64(len(m.items)))
		}
		m.items = append(m.items, it)
		if m.passed.Less(one.ID) {
			m.passed = one.ID
		}
	}
	m.left, m.retries = nil, nil
	m.clean()
}

// Delay takes the Retries of the machine that stored the position. It has to be called before Offer.
func (m *Machine) Delay(retries Retries) { m.retries = retries }

// Tried takes the failed attempts of messages behind the position. The machine keeps the map.
func (m *Machine) Tried(attempts map[ID]uint16) { m.tried = attempts }

// Retries gives the failed messages that wait for another delivery.
func (m *Machine) Retries() Retries {
	out := maps.Clone(m.retries)
	for i := range m.items {
		if it := &m.items[i]; it.failed > 0 && (it.state == delayed || it.state == counted) {
			if out == nil {
				out = Retries{}
			}
			out[it.id] = it.until
		}
	}
	return out
}

func (m *Machine) at(number uint64) *item { return &m.items[number-m.first] }

// find gives the number of a message in the window.
func (m *Machine) find(id ID) (number uint64, ok bool) {
	low, high := 0, len(m.items)
	for low < high {
		if mid := (low + high) / 2; m.items[mid].id.Less(id) {
			low = mid + 1
		} else {
			high = mid
		}
	}
	return m.first + uint64(low), low < len(m.items) && m.items[low].id == id
}

// clean drops the messages at the begin of the window that are done.
func (m *Machine) clean() {
	n := 0
	for ; n < len(m.items) && m.items[n].state == done; n++ {
		if m.before.Less(m.items[n].id) {
			m.before = m.items[n].id
		}
	}
	m.items = m.items[n:]
	m.first += uint64(n)
	m.fresh = max(m.fresh, m.first)
	if len(m.items) == 0 && len(m.left) == 0 {
		m.before = m.passed
	}
}

// Tick tells the time, which does not fall. Messages whose delay or timeout has ended go on.
func (m *Machine) Tick(now time.Duration) {
	m.now = max(m.now, now)
	if m.now < m.wake {
		return
	}
	m.wake = never
	for i := range m.items {
		it := &m.items[i]
		number := m.first + uint64(i)
		switch {
		case it.state == delayed && it.until <= m.now:
			it.state = waiting
			m.repeat(m.blocked.unblock(it.key, number)...)
			if number < m.fresh {
				m.repeat(number)
			}
		case it.state == sent && m.Timeout > 0 && it.until <= m.now:
			m.fail(number, 0)
		case it.state == delayed, it.state == sent && m.Timeout > 0:
			m.wake = min(m.wake, it.until)
		}
	}
}

// Wake is when Tick has something to do, if nothing else happens before.
func (m *Machine) Wake() (at time.Duration, ok bool) { return m.wake, m.wake != never }
