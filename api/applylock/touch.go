package applylock

import (
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// Touch adds a write of the lock to a commit inside Lock.Fenced, so that the next holder has that commit before it plans. The lease
// alone does not ensure that: a refused apply can take the lock's home, and then the lock, while the holder is cut off.
//
// It sets a field beside the record, which the next write of the record removes. So it reads nothing that a renewal could change.
func Touch(*schema.Schema) ([]fabric.Write, error) {
	return []fabric.Write{fabric.NewWrite(fabric.Update, reserved.Application, lockKey, value.Object().With("touched", value.Bool(true)))}, nil
}
