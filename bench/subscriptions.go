package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/selvedge-db/selvedge/api"
)

const (
	shortBacklog    = 10_000
	messagesPerPull = 100
	backlogReads    = 200
)

// subscriptionWorkload measures the CPU cost of consuming a stream through a key-shared subscription (as in Pulsar: ordered per key).
// It runs twice, each time on a new stream: with a subscription local to one location, and with a global one, which all locations share.
type subscriptionWorkload struct {
	name    string
	measure func(q *workQueue, messages int, r *Result) error
}

func (w subscriptionWorkload) run(l *location, o Options) (r Result, err error) {
	if r.Name = w.name; o.Documents < shortBacklog {
		return r, fmt.Errorf("--documents must be at least %d", shortBacklog)
	}
	for _, scope := range []string{"local", api.ScopeGlobal} {
		q := &workQueue{service: l.service, name: scope, cooldown: o.Warmup}
		if err := q.declare(); err != nil {
			return r, err
		}
		if err := w.measure(q, o.Documents, &r); err != nil {
			return r, err
		}
	}
	if _, peak, err := memory(os.Getpid()); err == nil { // available only on Linux
		r.set("peak_mib", peak)
	}
	return r, nil
}

// workQueue is a stream with one subscription. Both are named after the scope of the subscription.
type workQueue struct {
	service  *api.Service
	name     string
	cooldown time.Duration // the pause after publishing, so that the store has finished its compactions
	backlog  int
}

func (q *workQueue) declare() error {
	c, err := begin(q.service)
	if err = errors.Join(err, createStream(q.service, q.name)); err == nil {
		_, err = api.StreamsOf(q.service).Subscribe(context.Background(), c, q.name, q.name, "", api.SubscriptionSpec{Type: "key-shared", Scope: q.name})
	}
	return err
}

func (q *workQueue) publish(messages int, due int64) error {
	var batch []api.StreamMessage
	left := messages
	for m := range readings(messages, shortBacklog) {
		m.Due, left = due, left-1
		if batch = append(batch, m); len(batch) < messagesPerPull && left > 0 {
			continue
		}
		if err := publishTo(q.service, q.name, batch); err != nil {
			return err
		}
		batch = nil
	}
	q.backlog += messages
	time.Sleep(q.cooldown)
	return nil
}

// pull receives and acknowledges up to limit messages.
func (q *workQueue) pull(limit int) (int, error) {
	c, err := begin(q.service)
	if err != nil {
		return 0, err
	}
	ctx, consumers := context.Background(), api.ConsumersOf(q.service)
	got, err := consumers.Pull(ctx, c, api.PullRequest{Stream: q.name, Subscription: q.name, Max: limit, Lease: time.Minute})
	if err != nil || len(got.Messages) == 0 {
		return 0, err
	}
	acks := make([]api.Acknowledgement, len(got.Messages))
	for i := range acks {
		acks[i].ID = got.Messages[i].ID
	}
	q.backlog -= len(acks)
	return len(acks), consumers.Acknowledge(ctx, c, q.name, q.name, got.Lease, acks)
}

// measureDelivery publishes some messages, and returns the processor microseconds for each of those that it then consumes.
func (q *workQueue) measureDelivery(published, consumed int) (float64, error) {
	if err := q.publish(published, 0); err != nil {
		return 0, err
	}
	before := cpu()
	for left := consumed; left > 0; {
		n, err := q.pull(min(left, messagesPerPull))
		if err != nil || n == 0 {
			return 0, errors.Join(err, fmt.Errorf("the subscription stops %d messages early", left))
		}
		left -= n
	}
	return (cpu() - before) * 1e6 / float64(consumed), nil
}

// readBacklog checks the reported backlog size several times, and returns the processor microseconds for each.
func (q *workQueue) readBacklog(times int) (float64, error) {
	before := cpu()
	for range times {
		c, err := begin(q.service)
		if err != nil {
			return 0, err
		}
		info, err := api.StreamsOf(q.service).Subscription(context.Background(), c, q.name, q.name)
		if err != nil || info.Backlog != int64(q.backlog) {
			return 0, errors.Join(err, fmt.Errorf("the backlog is %d, want %d", info.Backlog, q.backlog))
		}
	}
	return (cpu() - before) * 1e6 / float64(times), nil
}

// behindParked compares the delivery rate with and without parked messages: delayed ones, which the subscription stores aside until they are due.
func behindParked(q *workQueue, parked int, r *Result) error {
	baseline, err := q.measureDelivery(parked/5, parked/5)
	if err == nil {
		err = q.publish(parked, time.Now().Add(24*time.Hour).UnixMilli())
	}
	if err != nil {
		return err
	}
	before := cpu()
	if n, err := q.pull(1); err != nil || n > 0 {
		return errors.Join(err, fmt.Errorf("the pull that parks the delayed messages has returned %d", n))
	}
	r.set(q.name+"_parking_cpu_us", (cpu()-before)*1e6/float64(parked))
	behind, err := q.measureDelivery(parked/5, parked/5)
	if err != nil {
		return err
	}
	r.set(q.name+"_plain_cpu_us", baseline)
	r.set(q.name+"_behind_cpu_us", behind)
	r.set(q.name+"_rate_percent", 100*baseline/behind)
	_, err = q.readBacklog(1)
	return err
}

// withBacklogs measures a delivery and a read of the backlog size (the "figure" in the metric names), with a short backlog and with a long one.
func withBacklogs(q *workQueue, long int, r *Result) error {
	for _, backlog := range []int{shortBacklog, long} {
		message, err := q.measureDelivery(backlog+shortBacklog-q.backlog, shortBacklog)
		first, firstErr := q.readBacklog(1)
		later, laterErr := q.readBacklog(backlogReads)
		if err := errors.Join(err, firstErr, laterErr); err != nil {
			return err
		}
		r.set(fmt.Sprint(q.name, "_message_cpu_us_", backlog), message)
		r.set(fmt.Sprint(q.name, "_first_figure_cpu_us_", backlog), first)
		r.set(fmt.Sprint(q.name, "_figure_cpu_us_", backlog), later)
	}
	return nil
}
