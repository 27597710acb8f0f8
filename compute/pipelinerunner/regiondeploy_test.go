package pipelinerunner_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// Earlier releases created such an output as a global stream. The check of the scope also runs when a stored program starts.
func TestStoredRegionalProgramKeepsItsGlobalOutput(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		spec := fabric.CollectionSpec{Name: "c", Type: fabric.DocumentCollection, Extra: map[string]string{schema.ExtraPlacement: `{"by":"_key"}`}}
		l.check(l.fabric.SchemaUpdate(l.t.Context(), fabric.CreateCollection(spec, nil)))
		l.createStream("o")
		plan, err := pipelinerunner.Compile(`CREATE SOURCE s WITH (type = 'database', collection = 'c') (v LONG);
CREATE STREAM o WITH (replication.type = 'local') AS SELECT v FROM s;`)
		l.check(err)
		if scope, err := pipelinerunner.ChooseScope(l.fabric, nil, &pipelinerunner.Definition{Name: "p"}, nil, plan); err != nil || !scope.Regional() {
			l.t.Errorf("regional: %t, %v", scope.Regional(), err)
		}
		if pipelinerunner.CheckNewProgram(l.fabric, nil, plan.Program) == nil {
			l.t.Error("it is accepted as a new program")
		}
	})
}

func TestRefusalOfANarrowerTargetNamesAPlacement(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		for name, placement := range map[string]string{"c": `{"by":"_key"}`, "listed": `{"here":["eu","us"]}`, "keyed": `{"by":"_key"}`} {
			spec := fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Extra: map[string]string{schema.ExtraPlacement: placement}}
			l.check(l.fabric.SchemaUpdate(l.t.Context(), fabric.CreateCollection(spec, nil)))
		}
		choose := func(target string) error {
			plan, err := pipelinerunner.Compile(`CREATE SOURCE s WITH (type = 'database', collection = 'c') (v LONG); INSERT INTO ` + target + ` SELECT v FROM s;`)
			l.check(err)
			_, err = pipelinerunner.ChooseScope(l.fabric, nil, &pipelinerunner.Definition{Name: "p"}, nil, plan)
			return err
		}
		if err := choose("listed"); err == nil || !strings.Contains(err.Error(), "--place-by") {
			l.t.Errorf("got %v", err)
		}
		l.check(choose("keyed"))
	})
}
