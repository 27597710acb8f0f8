package pipelinerunner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/remote"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/value"
)

// The sinks of MQTT and S3 send rows first and commit their position afterwards, so a crash between the two repeats a batch. A broker
// then delivers it twice. In S3 the same rows replace their own object, provided that the batch is the same: linkState.Batch ensures that.

const (
	maxBrokerRows  = 1000     // of a batch, and so the most that a crash repeats
	maxUploadBytes = 16 << 20 // the size at which a batch for S3 ends
	maxFolders     = 100      // of such a batch; each gets an object

	minFlushCheck = 100 * time.Millisecond
)

var errNotARow = errors.New("the message is not a row")

// publishBatch sends the next rows to a broker, and reports whether more may be waiting.
func (l *sinkLink) publishBatch(ctx context.Context) (more bool, err error) {
	scanned, err := l.scan(maxBrokerRows, maxLinkBytes)
	if err != nil {
		return false, err
	}
	if l.broker != nil && l.broker.Err() != nil { // the broker has closed an idle connection
		l.disconnect()
	}
	if l.broker == nil && (!l.sinkRemoved || len(scanned.Messages) > 0) {
		if err = l.readSecrets(ctx); err == nil {
			l.broker, err = remote.OpenBroker(ctx, l.remoteConfig())
		}
		if err != nil {
			return false, l.recordFailure(ctx, err)
		}
	}
	out := l.newOutput()
	publications, rows := l.publications(ctx, out, scanned.Messages)
	if len(publications) > 0 {
		if err := l.awaitDeputy(ctx); err != nil {
			return false, err
		}
		if err := l.broker.Publish(publications, func(i int, cause error) { l.addFault(out, rows[i], cause) }); err != nil {
			return false, l.recordFailure(ctx, err)
		}
	}
	return l.finishBatch(ctx, out, &scanned)
}

// publications converts rows, and returns the row of each result. The others get a fault.
func (l *sinkLink) publications(ctx context.Context, out *Output, messages []delivery.Message) (list []remote.Publication, rows []*delivery.Message) {
	_, releaseCPU := l.DB.AcquireCPU(ctx)
	defer releaseCPU(0)
	for i := range messages {
		if p, err := brokerPublication(l.stream, &messages[i]); err != nil {
			l.addFault(out, &messages[i], err)
		} else {
			list, rows = append(list, p), append(rows, &messages[i])
		}
	}
	return list, rows
}

func brokerPublication(sink *pipeline.Stream, m *delivery.Message) (p remote.Publication, err error) {
	if !m.JSON {
		return p, errNotARow
	}
	template := sink.Remote().Path
	if p.Topic, err = expandTemplate(template, value.Lazy(m.Payload), checkTopicLevel); err != nil {
		return p, err
	}
	if !pipeline.IsPrintable(p.Topic) || p.Topic[0] == '$' && template[0] != '$' { // such topics control the broker
		return p, fmt.Errorf("%s cannot be a topic", errcode.Quote(p.Topic))
	}
	p.Payload, err = sink.Payload(m.Payload)
	return p, err
}

// uploadBatch writes the next rows to S3 once they are many or old enough, and reports whether more may be waiting.
func (l *sinkLink) uploadBatch(ctx context.Context) (more bool, err error) {
	options, repeats := l.stream.Remote(), l.state.Batch > 0
	limit := cmp.Or(l.uploadRows, options.FlushRows)
	if repeats {
		limit = l.state.Batch
	}
	scanned, err := l.scan(limit, maxUploadBytes)
	if err != nil {
		return false, err
	}
	out := l.newOutput()
	if len(scanned.Messages) == 0 {
		return l.finishBatch(ctx, out, &scanned)
	}
	age := time.Duration(max(0, l.Clock.WallMs()-scanned.Messages[0].Stamp.Time.Millis())) * time.Millisecond
	if age < options.Interval && !repeats && !scanned.More && len(scanned.Messages) < limit && !l.sinkRemoved {
		// The pauses grow with the age, so that the rows are not scanned again for each that arrives.
		return true, env.Sleep(ctx, l.Clock, min(options.Interval-age, max(minFlushCheck, age/4)))
	}
	read := len(scanned.Messages)
	objects := l.objects(ctx, out, &scanned)
	// After a cut the scans are short and then grow, so that a backlog with many folders is not read again for each batch.
	if kept := len(scanned.Messages); kept < read || kept == l.uploadRows {
		l.uploadRows = min(2*kept, options.FlushRows)
	} else {
		l.uploadRows = 0
	}
	if l.state.Batch != len(scanned.Messages) {
		next := l.state
		next.Batch = len(scanned.Messages)
		if err := l.commit(ctx, nil, l.newOutput(), l.owned.Position.Upto, next); err != nil {
			return false, err
		}
	}
	if err := l.awaitDeputy(ctx); err != nil {
		return false, err
	}
	if err := l.upload(ctx, objects); err != nil {
		return false, l.recordFailure(ctx, err)
	}
	return l.finishBatch(ctx, out, &scanned)
}

// objects groups rows by their folders, and cuts the batch where those become too many. A row without a place gets a fault.
func (l *sinkLink) objects(ctx context.Context, out *Output, scanned *delivery.ScanResult) (objects []*remote.Object) {
	_, releaseCPU := l.DB.AcquireCPU(ctx)
	defer releaseCPU(0)
	byFolder := map[string]*remote.Object{}
	for i := range scanned.Messages {
		m := &scanned.Messages[i]
		folder, err := objectFolder(l.stream, m)
		isNew := err == nil && byFolder[folder] == nil
		if faults, _ := out.size(); isNew && len(objects) == maxFolders || faults == maxBrokerRows {
			scanned.Messages, scanned.End = scanned.Messages[:i], scanned.Messages[i-1].ID
			break
		}
		if isNew {
			byFolder[folder] = remote.NewObject(l.stream, folder)
			objects = append(objects, byFolder[folder])
		}
		if err == nil {
			err = byFolder[folder].Add(stream.MessageID(m), m.Stamp.Time.Millis(), m.Payload)
		}
		if err != nil {
			l.addFault(out, m, err)
		}
	}
	return objects
}

// objectFolder fills the fields of object.path. A field cannot lead to another folder.
func objectFolder(sink *pipeline.Stream, m *delivery.Message) (string, error) {
	if !m.JSON {
		return "", errNotARow
	}
	folder, err := expandTemplate(sink.Remote().Path, value.Lazy(m.Payload), func(text string, _ bool) (string, error) {
		if strings.Trim(text, ".") == "" || strings.ContainsAny(text, `/\`) || !pipeline.IsPrintable(text) {
			return "", fmt.Errorf("%s cannot be a part of object.path", errcode.Quote(text))
		}
		return text, nil
	})
	if len(folder) > pipeline.MaxObjectPath {
		return "", fmt.Errorf("object.path has %d bytes for this row, and at most %d are allowed", len(folder), pipeline.MaxObjectPath)
	}
	return folder, err
}

func (l *sinkLink) upload(ctx context.Context, objects []*remote.Object) error {
	if err := l.readSecrets(ctx); err != nil {
		return err
	}
	bucket, err := remote.OpenBucket(l.remoteConfig())
	if err != nil {
		return err
	}
	defer bucket.Close()
	for _, o := range objects {
		if err := bucket.Put(ctx, o); err != nil {
			return err
		}
	}
	return nil
}
