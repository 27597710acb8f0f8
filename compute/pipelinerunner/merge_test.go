package pipelinerunner_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/queryworker"
	"github.com/selvedge-db/selvedge/fabric"
)

// The feature level is 0 at a location that has restarted during a cut, which is when changes are concurrent.
func TestDefinitionsKeepTheirFormWhileTheLevelIsUnknown(t *testing.T) {
	t.Parallel()
	atLocationWith(t, func(cfg *fabric.Config) { cfg.Feature = func() uint32 { return 0 } }, func(l *location) {
		ctx, shelf := l.t.Context(), queryworker.Of(l.fabric, func(string) ([]string, error) { return nil, nil })
		_, err := shelf.Save(ctx, &queryworker.Worker{Name: "p", Text: "RETURN 0"})
		l.check(err)
		keys := map[string]string{pipelinerunner.Collection: "p", queryworker.Collection: "p"}
		for _, version := range []string{"1", "2", "3"} {
			l.deploy("CREATE STREAM s (x LONG); INSERT INTO out SELECT x FROM s; -- " + version)
			_, _, err = shelf.Change(ctx, "p", new("RETURN "+version), nil)
			l.check(err)
			fn := function.Function{Name: "p", Version: version, Stream: "s"}
			_, err = function.Deploy(ctx, l.fabric, &fn, &function.Code{})
			l.check(err)
			l.check(function.MarkSubscribed(ctx, l.fabric, &fn))
			keys[function.Collection] = fn.Incarnation.Key("p")
		}
		for collection, field := range map[string]string{pipelinerunner.Collection: "deployment:", queryworker.Collection: "version:", function.Collection: "created:1:"} {
			doc, _, err := l.fabric.Get(ctx, collection, keys[collection])
			l.check(err)
			if !strings.Contains(string(doc.Text), field) {
				l.t.Errorf("%s has %s", collection, doc.Text)
			}
		}
	})
}
