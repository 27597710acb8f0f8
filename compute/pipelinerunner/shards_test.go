package pipelinerunner_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

func TestStoredPipelineKeepsItsViewOfShards(t *testing.T) {
	t.Parallel()
	const text = `CREATE SOURCE s WITH (type = 'database', collection = 'c') (v LONG); CREATE TABLE t (w LONG);
INSERT INTO o SELECT t.w AS w FROM s JOIN t ON t.w == s.v;`
	atLocation(t, func(l *location) {
		for _, name := range []string{"c", "t"} {
			spec := fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Extra: map[string]string{schema.ExtraPlacement: `{"shardBy":"_key","shards":2}`}}
			l.check(l.fabric.SchemaUpdate(l.t.Context(), fabric.CreateCollection(spec, nil)))
		}
		plan, err := pipelinerunner.Compile(text)
		l.check(err)
		l.check(reserved.Ensure(l.t.Context(), l.fabric, reserved.Pipelines))
		for sample, spans := range map[string]bool{`{"placedSince":"1"}`: false, `{"placedSince":"1","shards":"hidden"}`: true, `{"placedSince":"1","shards":"gathered"}`: true} {
			doc := value.Lazy([]byte(sample)).With("text", value.String(text)).With("placed", value.String(plan.Inputs[0].Target))
			_, err := l.fabric.Commit(l.t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, reserved.Pipelines, "p", doc)}})
			l.check(err)
			stored, err := pipelinerunner.Find(l.fabric, "p")
			l.check(err)
			scope, err := pipelinerunner.ChooseScope(l.fabric, nil, &pipelinerunner.Definition{Name: "p"}, stored, plan)
			l.check(err)
			if scope.Gathers() != strings.Contains(sample, "gathered") {
				l.t.Errorf("%s: gathers: %t", sample, scope.Gathers())
			}
			warnings := strings.Join(scope.ShardWarnings(l.fabric, plan), "\n")
			if strings.Contains(warnings, "joins with t see only") == spans || strings.Contains(warnings, "rows of o name their shard") == spans {
				l.t.Errorf("%s: warnings: %s", sample, warnings)
			}
		}
	})
}
