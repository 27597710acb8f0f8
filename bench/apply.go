package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
)

// applyBatchBytes is the size of the batches in which log entries arrive: about 100 inserts.
const applyBatchBytes = 64 << 10

// applyRemote compares the processor time of committing inserts with that of applying their entries at another location. Only one of
// the two locations runs at a time, and the log travels in a file.
func applyRemote(o Options) (r Result, err error) {
	r.Name = "apply"
	dir, tempDir, err := folder(o.Dir)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(tempDir)) }()
	o.Dir, o.Locations, o.WAN = dir, 2, "none"
	var log savedLog
	if log.file, err = os.CreateTemp(dir, "log-"); err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, log.file.Close(), os.Remove(log.file.Name())) }()
	committing, err := log.commit(o)
	if err != nil {
		return r, err
	}
	applying, err := log.apply(o)
	if err != nil {
		return r, err
	}
	r.set("entries", float64(log.inserts))
	r.set("commit_us", committing*1e6/float64(log.inserts))
	r.set("apply_us", applying*1e6/float64(log.inserts))
	r.set("ratio", applying/committing)
	r.note("scope", "600-byte documents with one index; both figures include syncs, flushes and compactions, and neither the network")
	return r, nil
}

// savedLog holds the entries of the first location that the second one lacks, as they would be sent.
type savedLog struct {
	file    *os.File
	sizes   []int      // of the batches in the file
	past    codec.Past // the previous entry's version vector, against which the next batch is delta-encoded
	inserts int64
}

// commit inserts documents at the first location while the second one is down, and saves the log. It returns the processor seconds of
// the inserts.
func (l *savedLog) commit(o Options) (seconds float64, err error) {
	p, err := startPlanet(o) // a cluster of o.Locations locations in this process
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, p.close()) }()
	ctx := context.Background()
	sender, senderErr := p.fabricOf(0)
	receiver, receiverErr := p.fabricOf(1)
	if err := errors.Join(senderErr, receiverErr, p.awaitCollection(ctx)); err != nil {
		return 0, err
	}
	p.stop = p.stop[:1] // p.close must not close the second location again
	if err := p.nodes[1].Close(ctx); err != nil {
		return 0, err
	}
	began := cpu()
	l.inserts, err = closedLoop(o, new(Result), func(i int64) error {
		var buf [documentBytes + 8]byte
		return insert(ctx, p.services[0], benchDocuments, document(buf[:0], spread(i)))
	})
	if err != nil {
		return 0, err
	}
	seconds = cpuOnceIdle() - began
	// The receiver's version vector (Seen) says how much of the sender's log it has. Core holds the log, and Self is its replica id.
	return seconds, l.save(sender.Core(), receiver.Seen().At(sender.Core().Self()))
}

// save writes the location's own log entries that are newer than after to the file.
func (l *savedLog) save(core *fabric.Core, after clock.Time) (err error) {
	if l.past, err = core.Past(core.Self(), after); err != nil {
		return err
	}
	for {
		batch, last, err := core.ReadLog(core.Self(), after, applyBatchBytes)
		if err != nil || len(batch) == 0 {
			return err
		}
		if _, err := l.file.Write(batch); err != nil {
			return err
		}
		l.sizes, after = append(l.sizes, len(batch)), last
	}
}

// apply starts the second location again, and returns the processor seconds that it takes to apply the saved log.
func (l *savedLog) apply(o Options) (seconds float64, err error) {
	n, err := startMember(o, o.Dir, 1)
	if err != nil {
		return 0, err
	}
	receiver := &location{node: n, service: n.Service()}
	defer func() { err = errors.Join(err, receiver.close()) }()
	call, err := begin(receiver.service)
	if err != nil {
		return 0, err
	}
	before, err := receiver.count(benchDocuments)
	if err != nil {
		return 0, err
	}
	began := cpu()
	if err := l.replay(call.Fabric); err != nil {
		return 0, err
	}
	seconds = cpuOnceIdle() - began
	after, err := receiver.count(benchDocuments)
	if err == nil && after-before != l.inserts {
		err = fmt.Errorf("%d documents were committed, but %d applied", l.inserts, after-before)
	}
	return seconds, err
}

func (l *savedLog) replay(f *fabric.Fabric) error {
	if _, err := l.file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	for _, size := range l.sizes {
		data := make([]byte, size)
		if _, err := io.ReadFull(l.file, data); err != nil {
			return err
		}
		batch, err := codec.DecodeBatch(data, l.past)
		if err != nil {
			return err
		}
		if refused, err := f.ApplyRemote(batch.Entries); err != nil {
			return err
		} else if len(refused) > 0 {
			return fmt.Errorf("entry %s was refused: %w", refused[0].Stamp, refused[0].Err)
		}
		l.past = batch.Entries[len(batch.Entries)-1].Past()
	}
	return f.Flush(context.Background())
}

// cpuOnceIdle returns the processor seconds of this process once its flushes and compactions have ended, or after a minute.
func cpuOnceIdle() float64 {
	const step, idleShare = 500 * time.Millisecond, 0.05
	for range time.Minute / step {
		before := cpu()
		if time.Sleep(step); cpu()-before < idleShare*step.Seconds() {
			break
		}
	}
	return cpu()
}
