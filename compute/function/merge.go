package function

import (
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// A write that is later than a concurrent removal brings a document back with all its fields. Two fields rely on that.
const (
	// droppedField is set in the head, to Function.Created, before a drop removes it. A head that returns thus stays dropped.
	droppedField = "dropped"
	// activatedField changes in the documents of a version whenever it becomes active, in case another location prunes it.
	activatedField = "activated"
)

// markDropped sets droppedField. It needs its own commit, because a transaction replicates only its net effect.
func markDropped(ctx context.Context, fab *fabric.Fabric, name string) error {
	head, found, err := read(ctx, fab, Collection, name)
	if err != nil || !found || fab.FeatureLevel() < feature.MergedDefinitions {
		return err
	}
	mark := fabric.NewWrite(fabric.Update, Collection, name, singleField(droppedField, value.Int(decodeActive(head).created)))
	if _, err := fab.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{mark}}); fabric.CodeOf(err) != fabric.NotFound {
		return err
	}
	return nil
}

// keepVersion returns the writes that set activatedField.
func keepVersion(f *Function, now int64) (writes []fabric.Write) {
	for _, w := range versionRemovals(f) {
		writes = append(writes, fabric.NewWrite(fabric.Update, w.Collection, w.Key, singleField(activatedField, value.Int(now))))
	}
	return writes
}

// HasDroppedHead reports whether a location without feature.MergedDefinitions would run a dropped function.
func HasDroppedHead(fab *fabric.Fabric) (found bool, err error) {
	err = scan(fab, Collection, "", func(key string, doc value.Value) bool {
		found = !strings.Contains(key, ":") && decodeActive(doc).dropped
		return !found
	})
	return found, err
}
