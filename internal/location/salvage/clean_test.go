package salvage

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/blob"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// A salvage file holds the unreplicated writes of an evicted location. Erasing a data subject (a person's rows) must remove
// that subject's changes from the files of its region, and leave other fabrics' files alone.
func TestSalvageFilesLoseErasedSubjects(t *testing.T) {
	t.Parallel()
	line := func(changes ...string) string {
		return `{"stamp":"1","changes":[` + strings.Join(changes, ",") + "]}\n"
	}
	list := func(kind codec.ChangeKind, items string) string {
		return `{"kind":"` + kind.String() + `","value":[` + items + `]}`
	}
	encodedPoint := func(subject string) string {
		part := codec.PointPart{Key: value.AppendStableKey(nil, value.String(subject)), Points: 1}
		return list(codec.Points, `"`+hex.EncodeToString(codec.AppendPointPart(codec.AppendPointsHead(nil, 1, 1, 1), &part))+`"`)
	}
	const friend = `{"key":"eu:anabel","kind":"insert","value":{"friend":"eu:ana"}}`
	chunk := `{"key":"` + blob.Owner{Key: "eu:ana:1"}.RecordKey("eu", "id") + `"`
	before := line(chunk+"}") + line(chunk) + line(`{"key":"eu:ana:1"}`, friend) + line(`{"key":"eu=3Aana:watch"}`, `{"collection":"_functionreplies"}`) +
		line(list(codec.Messages, `{"key":"eu:ana"},{"key":"eu:bo"}`), list(codec.Points, `{"who":"eu:ana"}`), encodedPoint("eu:ana"), encodedPoint("eu:bo")) + `{"key":"eu:ana","v`
	after := line(friend) + line(list(codec.Messages, `{"key":"eu:bo"}`), encodedPoint("eu:bo"))
	files := map[string]string{"salvage-t-a.eu-g1-5.jsonl": after, "salvage-t-a.eu-g1-5.jsonl.cleaning": "", "salvage-t-b.eu-g1-5.jsonl": before}
	folder := t.TempDir()
	for name := range files {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(before), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := CleanFiles(disk.Real(), folder, machine.PurgeRequest{FabricID: "t:a.eu:g1", Region: "eu", Subjects: []string{region.RecordKey("eu:ana")}}); err != nil {
		t.Fatal(err)
	}
	for name, want := range files {
		if got, _ := os.ReadFile(filepath.Join(folder, name)); string(got) != want {
			t.Errorf("%s has\n%s\nwant\n%s", name, got, want)
		}
	}
}

func TestSalvageFilesKeepWhatMayBeAnothers(t *testing.T) {
	t.Parallel()
	name := (&region.Placement{ShardBy: region.KeyField, Shards: 2}).WholeKeys("42")[0]
	subjects := []string{region.RecordKey(name)}
	const point, message = `{"user":"bob","room":"42"}`, `{"key":"42"}`
	for _, c := range []struct {
		kind         codec.ChangeKind
		item         string
		r            machine.PurgeRequest
		stays, fails bool
	}{
		{codec.Points, point, machine.PurgeRequest{FollowsBareKeys: true}, true, true},
		{codec.Points, point, machine.PurgeRequest{KeepsUnclear: true}, true, false},
		{codec.Points, point, machine.PurgeRequest{Moved: subjects}, true, false},
		{codec.Points, `{"user":"bob"}`, machine.PurgeRequest{}, true, false},
		{codec.Messages, message, machine.PurgeRequest{FollowsBareKeys: true}, false, false},
		{codec.Messages, message, machine.PurgeRequest{FollowsBareKeys: true, Moved: subjects}, true, false},
		{codec.Messages, message, machine.PurgeRequest{}, true, true},
		{codec.Messages, `{"key":"bob","payload":{"event":{"key":"42"}}}`, machine.PurgeRequest{FollowsBareKeys: true}, true, true},
	} {
		const file = "salvage-f-5.jsonl"
		folder, line := t.TempDir(), `{"changes":[{"kind":"`+c.kind.String()+`","value":[`+c.item+"]}]}\n"
		if err := os.WriteFile(filepath.Join(folder, file), []byte(line), 0o600); err != nil {
			t.Fatal(err)
		}
		c.r.FabricID, c.r.Region, c.r.Subjects = "f", name[:5], subjects
		err := CleanFiles(disk.Real(), folder, c.r)
		got, _ := os.ReadFile(filepath.Join(folder, file))
		if (string(got) == line) != c.stays || (err != nil) != c.fails || c.fails && !strings.Contains(err.Error(), file) {
			t.Errorf("%+v: got %q and %v", c, got, err)
		}
	}
}
