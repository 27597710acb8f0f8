package api

import (
	"context"
	"strconv"

	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/stream"
)

// Acknowledgement reports the outcome of one delivery.
type Acknowledgement = stream.Acknowledgement

// PulledAcks names pulled messages that a transaction acknowledges when it commits.
type PulledAcks struct {
	Stream, Subscription, Lease string // Lease identifies the pull, which reserves its messages for a limited time
	IDs                         []string
}

// Acknowledge applies acknowledgements of pulled messages and makes them durable. It tries all, and returns the first error.
func (s Consumers) Acknowledge(ctx context.Context, c *Call, streamName, name, lease string, list []Acknowledgement) error {
	if len(list) > s.service.limits.Streams.Messages {
		return Fail(BadParameter, "%d acknowledgements: at most %d", len(list), s.service.limits.Streams.Messages)
	}
	if c.joined != nil { // inside an interactive transaction
		return s.acknowledgeOnCommit(c, &PulledAcks{Stream: streamName, Subscription: name, Lease: lease}, list)
	}
	if sent, err := s.sendToLease(ctx, c, subscriptionRequest{Verb: verbAcknowledge, Stream: streamName, Name: name, Lease: lease, Acks: list}); sent {
		return err
	}
	name, lease, err := localLease(c, streamName, name, lease)
	if err != nil {
		return err
	}
	for i := range list {
		list[i].ID = localID(c, list[i].ID)
	}
	ref, err := StreamsOf(s.service).resolve(c, streamName, name, authorizeConsume)
	switch {
	case err != nil:
		return err
	case ref.global != nil: // a subscription that all locations share
		replica := c.Fabric.Promises()
		return c.confirmAcknowledged(ctx, replica, ref.coordinator.AcknowledgeLease(ctx, ref.global, lease, list))
	}
	return ref.AcknowledgeLease(ctx, ref.coordinator.Subscriptions(), lease, list)
}

// acknowledgeOnCommit adds acknowledgements to the transaction that the call takes part in.
func (s Consumers) acknowledgeOnCommit(c *Call, pulled *PulledAcks, list []Acknowledgement) error {
	for i := range list {
		if list[i].Failed || list[i].Released {
			return atIndex(i, Fail(TransactionOperation, "failed and released messages must be reported outside the transaction").
				WithHelp("Send this request outside the transaction."))
		}
		pulled.IDs = append(pulled.IDs, list[i].ID)
	}
	return s.addAcks(c, &c.joined.acks, pulled)
}

// addAcks adds pulled messages to the acknowledgements of a transaction. Its commit checks whether the lease still holds them.
func (s Consumers) addAcks(c *Call, acks *stream.Acks, pulled *PulledAcks) error {
	if held, _ := regionfeed.Unqualify(pulled.Lease); held != "" && c.joined != nil && c.joined.succession != nil && c.Fabric.Scope.Region == "" {
		c.joined.wanted = held // an acknowledgement writes the region of its messages
		return errHasSuccessor()
	}
	name, lease, err := localLease(c, pulled.Stream, pulled.Subscription, pulled.Lease)
	if err != nil {
		return err
	}
	ref, err := StreamsOf(s.service).resolve(c, pulled.Stream, name, authorizeConsume)
	if err != nil {
		return err
	}
	validLease := lease != ""
	if ref.global == nil {
		if err := ref.LoadExisting(); err != nil {
			return stream.Translate(err)
		}
		_, err := strconv.ParseUint(lease, 10, 64)
		validLease = err == nil
	}
	if !validLease || len(pulled.IDs) == 0 {
		return Fail(BadParameter, "an acknowledgement needs the lease of a pull and the ids of its messages")
	}
	for _, id := range pulled.IDs {
		receipt, err := ref.receipt(lease, localID(c, id))
		if err == nil {
			err = acks.Add(receipt, s.service.limits.Streams.Window)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// receipt returns the handle for acknowledging one delivery: the consumer that has the lease (Holder), and the message's local ID.
func (ref *subscriptionRef) receipt(lease, messageID string) (stream.Receipt, error) {
	if ref.global != nil {
		return ref.coordinator.Receipt(ref.global, lease, messageID)
	}
	holder := ref.Holder(ref.coordinator.Subscriptions(), lease)
	id, err := ref.LocateFor(holder.Consumer(), messageID)
	return stream.Receipt{Holder: holder, ID: id}, err
}

// publish adds messages to the transaction.
func (j *joined) publish(streamName string, batch []byte) error {
	if j.doomed != "" { // an earlier failure forbids the commit
		return Fail(TransactionAborted, "%s", j.doomed)
	}
	if err := j.allows(streamName, true); err != nil {
		return err
	}
	return orNil(j.publishRedacted(streamName, batch))
}
