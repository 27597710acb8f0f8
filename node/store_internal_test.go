package node

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/store/kv"
)

type corruptReader struct{ kv.Reader }

func (corruptReader) Get([]byte) ([]byte, bool, error) { return nil, false, kv.ErrCorrupt }

// A replica that started on its own would write under the same identity as the other machines of its location.
func TestDamagedReplicaIsRecognizedByItsLog(t *testing.T) {
	t.Parallel()
	fs, data := disk.Real(), t.TempDir()
	if isReplica(corruptReader{}, fs, data) {
		t.Error("the store of a single machine counts as a replica")
	}
	if err := fs.MkdirAll(fs.PathJoin(data, machine.LogFolder), 0o700); err != nil {
		t.Fatal(err)
	}
	if !isReplica(corruptReader{}, fs, data) {
		t.Error("a replica counts as the store of a single machine")
	}
}
