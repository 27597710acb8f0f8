package function_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// Since names the subscription, so a repeated one would continue a backlog that was dropped.
func TestEachChangeOfTheStreamGetsANewSince(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()
	in, err := fabric.Open(fabric.Config{Name: "shop", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	check(err)
	defer func() { _ = in.Close() }()
	check(in.Create(ctx, member.Change{Kind: member.Create, Origin: 1, Fabric: "demo/shop", Name: "fra"}))

	const now = 1000
	versions, used := map[string]string{}, map[int64]bool{}
	for i, step := range []struct {
		stream     string
		rollbackAt int64 // 0 for a deployment
	}{{"a", 0}, {"b", 0}, {"a", now}, {"b", now}, {"a", 0}, {"b", now - 1}, {"a", now}} {
		f, code := function.Function{Name: "book", Stream: step.stream, Deployed: now}, function.Code{Source: "export default () => 1"}
		if step.rollbackAt > 0 {
			f, _, err = function.RollBack(ctx, in, f.Name, versions[step.stream], step.rollbackAt)
		} else {
			f.Version = f.VersionID(code.Source)
			versions[step.stream] = f.Version
			_, err = function.Deploy(ctx, in, &f, &code)
		}
		check(err)
		check(function.MarkSubscribed(ctx, in, &f))
		active, err := function.Find(ctx, in, f.Name)
		check(err)
		if used[active.Since] || active.Since != f.Since || active.Stream != step.stream {
			t.Errorf("step %d has stream %s since %d, after %v", i, active.Stream, active.Since, used)
		}
		used[active.Since] = true
	}
}
