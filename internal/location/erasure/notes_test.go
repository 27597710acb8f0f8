package erasure

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/internal/scope/call"
)

func TestKeptErasuresOfSetsMergeIntoOnePage(t *testing.T) {
	t.Parallel()
	hash := func(i int) string { return fmt.Sprintf("%06d", i) }
	full := KeptErasures{Names: subject.ErasedNames{}, Next: hash(2 * KeptPageSize)}
	for i := range KeptPageSize {
		full.Names[hash(2*i)] = subject.ErasedName{}
	}
	for other, next := range map[int]int{0: 2 * KeptPageSize, 1: 2*KeptPageSize - 2, 3 * KeptPageSize: 2 * KeptPageSize} {
		got := mergeKept([]KeptErasures{{Names: subject.ErasedNames{hash(other): {Unfinished: true}}}, full})
		if len(got.Names) != KeptPageSize || got.Next != hash(next) || got.Names[hash(other)].Unfinished != (other < next) {
			t.Errorf("with %d: %d names before %s", other, len(got.Names), got.Next)
		}
	}
}

func TestParentNoteFormat(t *testing.T) {
	t.Parallel()
	key := DropNoteKey(call.Ref{Tenant: "demo", Fabric: "shop"}, ParentNote)
	data, err := json.Marshal(DropNote{ParentID: "demo:shop:1", Founders: []clock.Origin{7}})
	if err != nil || string(key) != "nedemo\x00shop\x00\x00p" || string(data) != `{"parentID":"demo:shop:1","founders":[7]}` {
		t.Errorf("%q: %s, %v", key, data, err)
	}
}
