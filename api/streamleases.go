package api

import (
	"strconv"
	"time"
)

func checkLease(name string, last time.Duration) error {
	if last < time.Second || last > mostLease {
		return Fail(BadParameter, "%s is %s, want 1s to %s", name, last, mostLease)
	}
	return nil
}

// Extend has the caller keep the messages of a pull that are not acknowledged yet for this long from now.
func (s Streams) Extend(c *Call, stream, name, lease string, last time.Duration) error {
	if err := checkLease("seconds", last); err != nil {
		return err
	}
	consumers, err := consumersOf(c, stream, name, lease)
	if err != nil {
		return err
	}
	extended := false
	for key, number := range consumers {
		if k := s.service.streams.Consumer(key, number); k != nil && k.Extend(last) == nil {
			extended = true
		}
	}
	if !extended {
		return Fail(MessageNotHeld, "the lease %s is over: messages that were not acknowledged are delivered again", quote(lease))
	}
	return nil
}

// Release gives back the messages of a pull that never reached its caller. That is no failed attempt.
func (s Streams) Release(pulled []StreamMessage) {
	for i := range pulled {
		m := &pulled[i]
		if k := s.service.streams.Consumer(m.holder.subscription, m.holder.consumer); k != nil {
			_ = k.Release(m.at) // it fails when the lease is over, which has given the message back
		}
	}
}

// consumersOf gives the consumers that a lease names, by the names that their subscriptions have at this location. A global subscription has one
// for each slice.
func consumersOf(c *Call, stream, name, lease string) (map[string]uint64, error) {
	at, key, err := subscriptionFor(c, stream, name, mayConsume)
	if err != nil {
		return nil, err
	}
	g, err := globalOf(at)
	if err != nil {
		return nil, streamError(err)
	}
	out := map[string]uint64{}
	if g != nil {
		for _, one := range g.all() {
			out[g.named(c, one.Name)] = leased(lease, one.Name)
		}
		return out, nil
	}
	found, err := at.load()
	if err != nil {
		return nil, streamError(err)
	}
	if !found {
		return nil, noSubscription(stream, name)
	}
	out[key], _ = strconv.ParseUint(lease, 10, 64) // no consumer has the number 0
	return out, nil
}
