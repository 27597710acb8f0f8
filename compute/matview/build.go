package matview

import (
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
)

// buildStep applies the next batch of a build. A build scans the source in key order, then sweeps the contributions of removed
// documents. Changes are applied between the steps, so a long build does not lose its position in the log.
func (v *view) buildStep(ctx context.Context, p *checkpoint) error {
	docs, last, err := v.nextBatch(p)
	if err != nil {
		return err
	}
	switch {
	case last != "":
		p.after = last
	case p.phase == phaseScan && p.sweep:
		p.phase, p.after = phaseSweep, ""
	default:
		p.phase, p.after, p.sweep = "", "", false
	}
	if err := v.apply(ctx, docs, p); err != nil {
		return err
	}
	done, err := v.progress(p)
	if err != nil {
		return err
	}
	v.status.update(func(s *State) { s.Progress, s.Complete = done, false })
	return nil
}

// nextBatch returns the next documents of a build and the key to continue after, which is empty at the end of the phase.
func (v *view) nextBatch(p *checkpoint) (docs []document, last string, err error) {
	snapshot := v.fabric.View()
	defer func() { _ = snapshot.Close() }() // it was only read
	if p.phase == phaseSweep {
		return v.findRemoved(snapshot, p.after)
	}
	size, more := 0, false
	err = snapshot.Each(v.plan.Source, p.after, false, func(d fabric.Document) bool {
		if more = len(docs) == maxStepDocuments || size > maxStepBytes; more {
			return false
		}
		text := d.AppendServed(nil)
		size += len(text)
		docs = append(docs, document{d.Key, text})
		return true
	})
	if fabric.CodeOf(err) == fabric.CollectionNotFound { // a missing source has no documents
		return nil, "", nil
	}
	if more {
		last = docs[len(docs)-1].key
	}
	return docs, last, err
}

// findRemoved returns the next documents that have a contribution and no longer exist.
func (v *view) findRemoved(snapshot *fabric.View, after string) (docs []document, last string, err error) {
	collection, prefix := v.stateCollection(), "d"
	if v.plan.RowQuery == "" && !v.plan.MultiRow {
		collection, prefix = v.name, "" // the rows have the keys of their documents
	}
	if after == "" {
		after = prefix
	}
	scanned := 0
	var firstErr error
	err = snapshot.Each(collection, after, false, func(d fabric.Document) bool {
		if prefix != "" && d.Key[:1] != prefix {
			last = ""
			return false
		}
		if scanned == maxStepDocuments {
			return false
		}
		scanned++
		last = d.Key
		key := d.Key
		if prefix != "" {
			content, err := d.Value()
			if firstErr = err; err != nil {
				return false
			}
			keyField, _ := content.Get("k")
			key = strings.Clone(keyField.Str())
		}
		_, found, err := snapshot.Get(v.plan.Source, key)
		if err != nil && fabric.CodeOf(err) != fabric.CollectionNotFound {
			firstErr = err
			return false
		}
		if !found {
			docs = append(docs, document{key: key})
		}
		return true
	})
	if scanned < maxStepDocuments {
		last = ""
	}
	if err == nil {
		err = firstErr
	}
	return docs, last, err
}

// progress estimates how much of the build is done, in percent.
func (v *view) progress(p *checkpoint) (float64, error) {
	snapshot := v.fabric.View()
	defer func() { _ = snapshot.Close() }() // it was only read
	coll, ok := snapshot.Collection(v.plan.Source)
	if !ok || p.phase == phaseSweep {
		return 99, nil
	}
	total, err := snapshot.Estimate(coll)
	if err != nil || total == 0 {
		return 0, err
	}
	v.built += maxStepDocuments
	return min(99, 100*float64(v.built)/float64(total)), nil
}
