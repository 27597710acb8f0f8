package pipelinerunner

import (
	"context"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/remote"
	"github.com/selvedge-db/selvedge/value"
)

// runRemoteSource copies the messages of another MQTT broker, of server-sent events or of S3, until the context ends or the source fails.
func (l *sourceLink) runRemoteSource(ctx context.Context) error {
	if err := l.readSecrets(ctx); err != nil {
		return l.recordFailure(ctx, err)
	}
	source := remote.OpenSource(ctx, l.remoteConfig(), l.state.Position)
	defer source.Close()
	for l.eventsSinceCheck = maxSourceBacklog; ; {
		if err := l.waitForCapacity(ctx); err != nil {
			return err
		}
		connected, failure := source.Wait(ctx, ownerCheckInterval)
		// A former owner loses its connection to a broker when the next one connects. That is no failure of the source.
		if err := l.checkCanCommit(); err != nil {
			return err
		}
		if failure != nil {
			return l.recordFailure(ctx, failure)
		}
		if err := l.commitMessages(ctx, source, connected); err != nil {
			return err
		}
		if connected {
			l.clearFailure()
		}
	}
}

// commitMessages commits the waiting messages with the position after them, and then acknowledges them.
func (l *sourceLink) commitMessages(ctx context.Context, source *remote.Source, connected bool) error {
	cpuSlot, releaseCPU := l.DB.AcquireCPU(ctx)
	defer releaseCPU(0)
	out, next := l.newOutput(), linkState{Position: l.state.Position}
	if !connected {
		next.Failure, next.FailedAt = l.state.Failure, l.state.FailedAt
	}
	var acks []func()
	source.Take(func(m *remote.Message) bool {
		if l.copyMessage(out, m); m.Position != nil {
			next.Position = *m.Position
		}
		if m.Ack != nil {
			acks = append(acks, m.Ack)
		}
		count, bytes := out.size()
		return count < maxLinkRecords && bytes < maxLinkBytes
	})
	if err := l.commitSource(ctx, cpuSlot, out, next); err != nil {
		return err
	}
	for _, ack := range acks {
		ack()
	}
	return nil
}

// copyMessage publishes the events of a message, or else a fault.
func (l *sourceLink) copyMessage(out *Output, m *remote.Message) {
	err := m.Err
	var events [][]byte
	if err == nil && !m.Properties.IsNull() {
		events, err = l.stream.Events(m.Payload, func(name string) value.Value {
			v, _ := m.Properties.Get(name)
			return v
		})
	}
	if len(events)*len(m.Key) > maxLinkBytes {
		events, err = nil, errKeyTooLong
	}
	for _, event := range events {
		if refused := out.publish(l.stream.Target, &codec.Message{Key: []byte(m.Key), Payload: event, JSON: true}); refused != nil {
			err = refused
		}
	}
	if l.eventsSinceCheck += len(events); err != nil {
		l.addFault(out, m.Properties, m.Payload, err)
	}
}
