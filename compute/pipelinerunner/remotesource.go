package pipelinerunner

import (
	"cmp"
	"context"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/remote"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/value"
)

const (
	// objectsTable names the state table in which the subscription of a link has the remote.Objects of a source of S3.
	objectsTable = "objects"
	// unacknowledgedSuffix follows the name of a pipeline in the key of Config.failures that says why a source of MQTT waits.
	unacknowledgedSuffix = ":unacknowledged"
)

// unacknowledged holds the committed messages that a broker still keeps.
type unacknowledged struct {
	acks    []func()
	commits clock.Vector // that have the messages
	status  error        // what the pipeline shows while they wait for long
}

// runRemoteSource copies the messages of another MQTT broker, of server-sent events or of S3, until the context ends or the source fails.
func (l *sourceLink) runRemoteSource(ctx context.Context) (err error) {
	if err := l.readSecrets(ctx); err != nil {
		return l.recordFailure(ctx, err)
	}
	cfg := l.remoteConfig()
	if cfg.Objects, err = l.loadObjects(); err != nil {
		return err
	}
	source := remote.OpenSource(ctx, cfg, l.state.Position)
	defer source.Close()
	waiting := &unacknowledged{status: statusError(l.system() + " of " + l.stream.Name + ", at " + l.Location +
		": the broker gets no acknowledgements until a second location has the messages, because the source has durability = '2'")}
	defer l.failures.CompareAndDelete(l.def.Name+unacknowledgedSuffix, waiting.status)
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
		if len(waiting.acks) <= remote.MaxUnacknowledged { // a broker may ignore that limit
			if err := l.commitMessages(ctx, source, connected, waiting); err != nil {
				return err
			}
		}
		if connected {
			l.clearFailure()
		}
		if err := l.acknowledge(ctx, waiting); err != nil {
			return err
		}
	}
}

// acknowledge lets the broker delete messages. If they must first reach a second location and that takes long, it sets the status
// and leaves them for the next call. An error would end the connection instead, and the broker would repeat them on each new one.
func (l *sourceLink) acknowledge(ctx context.Context, waiting *unacknowledged) error {
	if len(waiting.acks) > 0 && l.stream.Remote().AwaitsSecondCopy {
		limited, cancel := context.WithTimeout(ctx, secondCopyTimeout)
		defer cancel()
		key := l.def.Name + unacknowledgedSuffix
		if l.DB.AwaitSecondCopy(limited, waiting.commits) != nil {
			l.failures.Store(key, waiting.status)
			<-limited.Done() // an error that comes at once must not make the caller spin
			return ctx.Err()
		}
		l.failures.CompareAndDelete(key, waiting.status)
	}
	for _, ack := range waiting.acks {
		ack()
	}
	waiting.acks = nil
	return nil
}

// commitMessages commits the queued messages with the position after them, and adds those that need an acknowledgement to waiting.
func (l *sourceLink) commitMessages(ctx context.Context, source *remote.Source, connected bool, waiting *unacknowledged) error {
	cpuSlot, releaseCPU := l.DB.AcquireCPU(ctx)
	defer releaseCPU(0)
	out, next := l.newOutput(), linkState{Position: l.state.Position}
	if !connected {
		next.Failure, next.FailedAt = l.state.Failure, l.state.FailedAt
	}
	var acks []func()
	objects := map[remote.ObjectID]*remote.ObjectChange{}
	source.Take(func(m *remote.Message) bool {
		if l.copyMessage(out, m); m.Position != nil {
			next.Position = *m.Position
		}
		if m.Object != nil {
			objects[m.Object.ID] = m.Object
		}
		if m.Ack != nil {
			acks = append(acks, m.Ack)
		}
		count, bytes := out.size()
		return count < maxLinkRecords && bytes < maxLinkBytes
	})
	// Entries can outlast their position, because a source of Kafka with the same name replaces only that.
	from, to := l.state.Position, next.Position
	cells, err := l.objectWrites(objects, from.Of != to.Of && (from.Changes > 0 || to.Changes > 0))
	if err != nil {
		return err
	}
	if err := l.commitSource(ctx, cpuSlot, out, next, cells...); err != nil || len(acks) == 0 {
		return err
	}
	self, _ := l.Fabric.Membership()
	waiting.acks, waiting.commits = append(waiting.acks, acks...), clock.VectorOf(clock.Row{Origin: self, Time: l.Fabric.Seen().At(self)})
	return nil
}

// openObjects returns a view, which the caller closes, and the table of the source's objects.
func (l *sourceLink) openObjects() (*fabric.View, fabric.TableID, error) {
	v, coll, err := l.owned.Log.Open()
	if err != nil {
		return nil, fabric.TableID{}, err
	}
	return v, fabric.SubscriptionTable(fabric.SubscriptionKey(coll, l.subscription.Name), l.subscription.ID, objectsTable), nil
}

func (l *sourceLink) loadObjects() (remote.Objects, error) {
	v, id, err := l.openObjects()
	if err != nil {
		return nil, err
	}
	defer closeView(v)
	objects := remote.Objects{}
	scanErr := l.Fabric.Streams().Tables().Reader(v, id).Scan(nil, nil, false, func(key, stored []byte) bool {
		err = objects.Add(key, stored)
		return err == nil
	})
	return objects, cmp.Or(scanErr, err)
}

// objectWrites returns the writes that store some changes. With drop they first delete all that the table has.
func (l *sourceLink) objectWrites(changes map[remote.ObjectID]*remote.ObjectChange, drop bool) ([]fabric.CellsWrite, error) {
	if len(changes) == 0 && !drop {
		return nil, nil
	}
	v, id, err := l.openObjects()
	if err != nil {
		return nil, err
	}
	defer closeView(v)
	tables := l.Fabric.Streams().Tables()
	var table *state.Table
	if drop {
		table = state.NewTable(tables.Cache(), 0)
		table.Begin(&state.Memory{})
	} else if table, err = tables.Open(v, id); err != nil {
		return nil, err
	}
	defer table.Close()
	for _, c := range changes {
		if stored := c.Stored(); stored != nil {
			table.Put(c.ID[:], stored)
		} else {
			table.Delete(c.ID[:])
		}
	}
	return []fabric.CellsWrite{{Table: id, Changes: table.Changes(), Drop: drop}}, table.Err()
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
