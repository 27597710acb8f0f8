package pipelinerunner_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// wantWarning deploys a program, and checks that its warnings contain a text. An empty text stands for no warning.
func (l *location) wantWarning(program, want string) {
	l.t.Helper()
	info, err := pipelines.Of(l.service).Deploy(l.t.Context(), l.rootCall(), pipelines.DeployRequest{Name: "p", Text: program, Active: true})
	l.check(err)
	if got := strings.Join(info.Warnings, "\n"); !strings.Contains(got, want) || want == "" && got != "" {
		l.t.Errorf("the warnings are %q, want %q", got, want)
	}
	l.advance(time.Second)
}

// A JOIN directly after a tokenizer is not supported. A dry run, a first deployment and a replacement must all refuse it instead of ignoring it.
func TestIgnoredJoinIsRefused(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		const plain = "CREATE STREAM a (s STRING); CREATE TABLE t (_key STRING); INSERT INTO out SELECT token FROM a#str:tokenize(s, ',')"
		const joined = plain + " JOIN t ON t._key == token"
		verbs, ctx := pipelines.Of(l.service), l.t.Context()
		_, tried := verbs.Try(ctx, l.rootCall(), joined, nil, value.Object())
		_, created := verbs.Deploy(ctx, l.rootCall(), pipelines.DeployRequest{Name: "p", Text: joined})
		_, err := verbs.Deploy(ctx, l.rootCall(), pipelines.DeployRequest{Name: "p", Text: plain})
		l.check(err)
		_, replaced := verbs.Deploy(ctx, l.rootCall(), pipelines.DeployRequest{Name: "p", Text: joined})
		for i, err := range []error{tried, created, replaced} {
			if err == nil || !strings.Contains(err.Error(), "write two queries") {
				l.t.Errorf("call %d gives %v, want a refusal", i, err)
			}
		}
	})
}

func TestPipelineWaitsWhileItsTableIsAMaterializedQuery(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy("CREATE STREAM a (s STRING); CREATE TABLE t (_key STRING, n INT); INSERT INTO out SELECT t.n AS n FROM a JOIN t ON t._key == a.s")
		l.check(l.fabric.SchemaUpdate(l.t.Context(), fabric.DropCollection("t")))
		spec := fabric.CollectionSpec{Name: "t", Type: fabric.DocumentCollection, Local: true, Extra: map[string]string{schema.ExtraMaterialized: "query"}}
		_, err := l.fabric.CreateCollection(l.t.Context(), spec, nil)
		l.check(err)
		l.publish("a", `{"s":"x"}`)
		l.advance(time.Second)
		if info := l.info(); info.Backlog != 1 || !strings.Contains(info.BlockedReason, "replaced by a materialized query") {
			l.t.Errorf("backlog %d, waits %q", info.Backlog, info.BlockedReason)
		}
		l.check(l.fabric.SchemaUpdate(l.t.Context(), fabric.DropCollection("t")))
		l.createCollection(api.CollectionRequest{Name: "t"})
		l.query(`INSERT {_key: "x", n: 1} INTO t`)
		l.advance(time.Minute)
		l.wantMessages("out", `{"n":1}`)
	})
}

// storeText replaces the program of the pipeline without the checks of a deployment.
func (l *location) storeText(text string) {
	stored, err := pipelinerunner.Find(l.fabric, "p")
	l.check(err)
	stored.Text = text
	_, err = l.fabric.Commit(l.t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, pipelinerunner.Collection, "p", stored.Document())}})
	l.check(err)
	l.advance(time.Second)
}

// A stored program that has a JOIN after a tokenizer stops, reports why, and keeps its backlog. A corrected program then processes that backlog.
func TestStoredIgnoredJoinStallsUntilReplaced(t *testing.T) {
	t.Parallel()
	for placement, local := range map[string]string{"origin": "", "one": "", "everywhere": "LOCAL"} {
		atLocation(t, func(l *location) {
			head := "@App:placement('" + placement + "') CREATE STREAM a (s STRING); CREATE TABLE t (_key STRING); CREATE STREAM " + local + " out (token STRING);"
			const tokens, join = " SELECT token FROM a#str:tokenize(s, ',')", " JOIN t ON t._key == token"
			plain := head + "INSERT INTO out" + tokens
			l.deploy(plain)
			l.storeText(plain + join)
			l.publish("a", `{"s":"x,y"}`)
			l.wantWarning(plain+join, "write two queries")
			l.query(`INSERT {_key: "x"} INTO t`)
			if info := l.info(); info.Text != plain+join || info.Backlog != 1 || !strings.Contains(info.BlockedReason, "a JOIN after a tokenizer") {
				l.t.Errorf("%s: backlog %d, waits %q", placement, info.Backlog, info.BlockedReason)
			}
			l.wantMessages("out", "")

			l.deploy(head + "CREATE STREAM " + local + " words (token STRING); INSERT INTO words" + tokens + "; INSERT INTO out SELECT token FROM words" + join)
			l.advance(5 * time.Second)
			l.wantMessages("out", `{"token":"x"}`)
			if blockedReason := l.info().BlockedReason; blockedReason != "" {
				l.t.Errorf("%s: the replacement waits: %s", placement, blockedReason)
			}
			l.storeText(plain + join)
			l.dropPipeline()
		})
	}
}

// A join without an index scans its table, up to a size limit. Beyond it, each joining row goes to the dead-letter stream
// p-faults. The warnings of a deployment must predict that.
func TestJoinWarningsAgreeWithFaults(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		join := func(condition, warning string, faults int) {
			l.t.Helper()
			l.wantWarning(`CREATE STREAM a (n LONG, id STRING); CREATE TABLE parts (serial LONG); INSERT INTO out SELECT a.n FROM a JOIN parts ON `+condition+`;`, warning)
			l.publish("a", `{"n":1,"id":"x"}`)
			l.advance(time.Second)
			if got := l.messages("p-faults"); len(got) != faults {
				l.t.Errorf("after ON %s the faults are %v, want %d", condition, got, faults)
			}
		}
		l.createStream("a")
		l.createCollection(api.CollectionRequest{Name: "parts"})
		join("parts.serial == a.n", "", 0)
		for i := range 2 {
			l.query(fmt.Sprintf("FOR i IN 1..5000 INSERT {serial: i + %d} INTO parts", 5000*i))
		}
		join("parts.serial == a.n", "parts has 100% of the size", 0)
		l.query("INSERT {serial: 0} INTO parts")
		join("parts.serial == a.n", "become faults: create one with `selvedge index create parts serial`", 1)
		join("parts._key == a.id", "", 1)
		_, err := l.service.CreateIndex(l.t.Context(), l.rootCall(), "parts", api.IndexRequest{Type: "persistent", Fields: []string{"serial"}})
		l.check(err)
		join("parts.serial == a.n", "", 1)
		join("parts.serial < a.n", "become faults: add an ON condition", 2)
	})
}

func TestWarningOfAMissingSavedQuery(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		const program = `CREATE STREAM a (n LONG); CREATE SINK out WITH (type = 'query-worker', query.worker.name = 'book') (n LONG); INSERT INTO out SELECT n FROM a;`
		l.wantWarning(program, "the saved query book does not exist")
		l.saveQuery("book", "RETURN @n")
		l.wantWarning(program, "")
	})
}
