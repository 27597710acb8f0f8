package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// connectAll connects l.clients clients, several at a time.
func (l *load) connectAll(prefix string, persistent bool, filter string) ([]*connection, error) {
	const concurrency = 32
	all := make([]*connection, l.clients)
	var work sync.WaitGroup
	for first := range concurrency {
		work.Go(func() {
			for i := first; i < len(all) && l.ctx.Err() == nil; i += concurrency {
				var err error
				if all[i], err = l.connect(fmt.Sprint(prefix, i), persistent, filter); err != nil {
					l.fail(err)
				}
			}
		})
	}
	work.Wait()
	return all, context.Cause(l.ctx)
}

// fleet has each client publish once a second. The clients are spread evenly over the second, and a latency counts from the planned time.
func (l *load) fleet() (map[string]float64, error) {
	all, err := l.connectAll("vehicle", false, "")
	if err != nil {
		return nil, err
	}
	began := time.Now()
	for i, c := range all {
		l.start(func() error {
			topic, planned := "fleet/"+c.id, began.Add(time.Second*time.Duration(i)/time.Duration(len(all)))
			for number := int64(0); ; number, planned = number+1, planned.Add(time.Second) {
				time.Sleep(time.Until(planned))
				c.publish(topic, number)
				if err := c.awaitPuback(number); err != nil {
					return err
				}
				l.recordAck(planned)
			}
		})
	}
	return l.measure()
}

// publish has each client keep l.window messages in flight. A persistent session that is offline subscribes to them, because a broker may drop a
// message that has no subscriber.
func (l *load) publish() (map[string]float64, error) {
	offline, err := l.connect("absent", true, "readings/#")
	if err == nil {
		err = offline.disconnect()
	}
	if err != nil {
		return nil, err
	}
	all, err := l.connectAll("sensor", false, "")
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		l.start(func() error {
			topic, window := "readings/"+c.id, int64(l.window)
			sent := make([]time.Time, window)
			for number := int64(0); ; number++ {
				if number >= window {
					if err := c.awaitPuback(number - window); err != nil {
						return err
					}
					l.recordAck(sent[number%window])
				}
				sent[number%window] = time.Now()
				c.publish(topic, number)
			}
		})
	}
	return l.measure()
}

// fanOut has one publisher stay at most l.window messages ahead of the slowest subscriber. At the end every subscriber must have every message.
func (l *load) fanOut() (map[string]float64, error) {
	const topic = "news"
	all, err := l.connectAll("screen", l.persistent, topic)
	if err != nil {
		return nil, err
	}
	publisher, err := l.connect("editor", false, "")
	if err != nil {
		return nil, err
	}
	inFlight := make(chan struct{}, l.window) // has an element for each message that a subscriber lacks
	arrivals := make([]atomic.Int64, l.window)
	for _, c := range all {
		l.start(func() error {
			for number := int64(0); ; number++ {
				if err := c.receive(number); err != nil {
					return err
				}
				l.completed.Add(1)
				if arrivals[number%int64(l.window)].Add(1)%int64(len(all)) == 0 {
					<-inFlight
				}
			}
		})
	}
	acknowledgements := &connection{id: publisher.id, in: publisher.in} // only reads, so it shares no buffer with the sender
	l.start(func() error {
		for number := int64(0); ; number++ {
			if err := acknowledgements.awaitPuback(number); err != nil {
				return err
			}
		}
	})
	var ending atomic.Bool
	drained := make(chan struct{})
	l.start(func() error {
		for number := int64(0); !ending.Load(); number++ {
			inFlight <- struct{}{}
			publisher.publish(topic, number)
			if err := publisher.flush(); err != nil {
				return err
			}
		}
		for range l.window {
			inFlight <- struct{}{}
		}
		close(drained)
		return nil
	})
	metrics, err := l.measure()
	if err != nil {
		return nil, err
	}
	ending.Store(true)
	return metrics, l.await(drained)
}

// await waits for the last deliveries.
func (l *load) await(drained <-chan struct{}) error {
	select {
	case <-drained:
		return nil
	case <-l.ctx.Done():
		return context.Cause(l.ctx)
	case <-time.After(brokerTimeout):
		return errors.New("a subscriber did not get all messages")
	}
}
