package node

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/subject"
)

func TestKeptErasuresOfSetsMergeIntoOnePage(t *testing.T) {
	t.Parallel()
	hash := func(i int) string { return fmt.Sprintf("%06d", i) }
	full := keptErasures{Names: subject.ErasedNames{}, Next: hash(2 * keptPageSize)}
	for i := range keptPageSize {
		full.Names[hash(2*i)] = subject.ErasedName{}
	}
	for other, next := range map[int]int{0: 2 * keptPageSize, 1: 2*keptPageSize - 2, 3 * keptPageSize: 2 * keptPageSize} {
		got := mergeKept([]keptErasures{{Names: subject.ErasedNames{hash(other): {Unfinished: true}}}, full})
		if len(got.Names) != keptPageSize || got.Next != hash(next) || got.Names[hash(other)].Unfinished != (other < next) {
			t.Errorf("with %d: %d names before %s", other, len(got.Names), got.Next)
		}
	}
}

func TestParentNoteFormat(t *testing.T) {
	t.Parallel()
	key := dropNoteKey(regional.Ref{Tenant: "demo", Fabric: "shop"}, parentNote)
	data, err := json.Marshal(dropNote{ParentID: "demo:shop:1", Founders: []clock.Origin{7}})
	if err != nil || string(key) != "nedemo\x00shop\x00\x00p" || string(data) != `{"parentID":"demo:shop:1","founders":[7]}` {
		t.Errorf("%q: %s, %v", key, data, err)
	}
}
