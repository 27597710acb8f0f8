package function_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// fabricWith returns a fabric whose collection of functions has some documents, by key.
func fabricWith(t *testing.T, documents map[string]string) *fabric.Fabric {
	t.Helper()
	ctx := t.Context()
	f, err := fabric.Open(fabric.Config{Name: "shop", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	err = errors.Join(f.Create(ctx, member.Change{Kind: member.Create, Origin: 1, Fabric: "demo/shop", Name: "fra"}), scope.EnsureDefinitions(ctx, f, function.Collection))
	for key, text := range documents {
		_, failure := f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, function.Collection, key, value.Lazy(text))}})
		err = errors.Join(err, failure)
	}
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestStoredHeadsAreRead(t *testing.T) {
	t.Parallel()
	const version = `{"deployed":72,"stream":"s","user":"root"}`
	for name, c := range map[string]struct {
		documents      map[string]string
		tag, streamTag string
		created, since int64
	}{
		"of 0.4.0": {map[string]string{"f": `{"marks":true,"use":"v 72 36"}`, "f:v": version}, "10", "20", 36, 72},
		"of 0.4.0, attached after the upgrade": {map[string]string{
			"f": `{"marks":true,"streams":{"s":{"created:1:72":true}},"use":"v 72 36"}`, "f:v": version}, "10", "_0_1", 36, 72},
		"of 0.4.0, with a collision": {map[string]string{"f": `{"created:35":true,"created:36":true,"use":"v 72 36"}`, "f:v": version}, "10", "20", 36, 72},
		"of a later generation": {map[string]string{":f": `{"created:2147483650:36":true,"version":"v"}`,
			"f@2147483650": `{"marks":true,"streams":{"s":{"created:3:72":true}},"use":"v 72 36 72"}`, "f@2147483650:v": version}, "_zik0zm", "_2_3", 36, 72},
		"of two concurrent deployments": {map[string]string{":f": `{"created:2147483650:36":true,"created:4294967297:35":true}`,
			"f@2147483650": `{"marks":true,"streams":{"s":{"created:1:72":true}},"use":"v 72 36 72"}`, "f@2147483650:v": version,
			"f@4294967297": `{"marks":true,"streams":{"s":{"created:1:71":true}},"use":"w 71 35 71"}`, "f@4294967297:w": version}, "_zik0zm", "1z", 35, 71},
	} {
		f := fabricWith(t, c.documents)
		found, err := function.Find(t.Context(), f, "f")
		all, listErr := function.All(f)
		if err != nil || listErr != nil || len(all) != 1 {
			t.Fatalf("%s: %d functions: %v, %v", name, len(all), err, listErr)
		}
		for _, fn := range append(all, found) {
			if fn.Name != "f" || fn.Version != "v" || fn.Tag() != c.tag || fn.StreamTag(f) != c.streamTag || fn.Created != c.created || fn.Since != c.since {
				t.Errorf("%s: decoded %+v", name, fn)
			}
			want := map[string][]string{"of 0.4.0, with a collision": {"z"}, "of two concurrent deployments": {"_1z141z5"}}[name]
			if !slices.Equal(fn.ConcurrentTags, want) {
				t.Errorf("%s: the concurrent tags are %v, want %v", name, fn.ConcurrentTags, want)
			}
		}
	}
}

func TestStoredHeadsAreWritten(t *testing.T) {
	t.Parallel()
	f := fabricWith(t, map[string]string{":f": `{"removed:1":true}`})
	for i, stream := range []string{"s", "other", "s"} {
		fn := function.Function{Name: "f", Version: stream, Stream: stream, Deployed: int64(70 + i)}
		if _, err := function.Deploy(t.Context(), f, &fn, &function.Code{}); err != nil {
			t.Fatal(err)
		}
	}
	for key, want := range map[string]string{
		":f":           `{"created:2147483650:70":true,"removed:1":true,"version":"s"}`,
		"f@2147483650": `{"marks":true,"streams":{"other":{"created:1:71":true},"s":{"created:2:72":true}},"use":"s 72 70 72"}`,
	} {
		if doc, _, err := f.Get(t.Context(), function.Collection, key); err != nil || string(doc.Text) != want {
			t.Errorf("%s is %s, want %s: %v", key, doc.Text, want, err)
		}
	}
}
