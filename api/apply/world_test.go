package apply

import (
	"context"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/value"
)

// fixture is an in-memory location whose dry-run function runner accepts any code. The tests of the gateway load real functions.
type fixture struct {
	*scratchLocation
	t        testing.TB
	provider *httptest.Server // see providerURL
}

const rootKey = "demo.root.secret"

func newFixture(t testing.TB) *fixture { return newFixtureWith(t, &dryRunRunner{}) }

func newFixtureWith(t testing.TB, runner program.Runner) *fixture {
	t.Helper()
	machine := env.Real()
	l, err := openScratch(t.Context(), "demo", "shop", api.Location{Name: "fra"}, api.Config{Env: machine, Functions: runner,
		Queries: query.New(query.Config{Clock: machine.Clock, Random: machine.Rand}), Networks: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.close)
	w := &fixture{scratchLocation: l, t: t}
	w.must(errorOf(l.access.Bootstrap(t.Context(), access.Root{APIKey: rootKey, NoPassword: true})))
	return w
}

func (w *fixture) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// request calls a method of Application as root, through Service.Do like a real request.
func request[T any](w *fixture, verb func(*Application, context.Context) (T, error)) (out T, err error) {
	r := api.Request{Operation: operation.Find("applyApplication"), Resource: w.name, Call: &api.Call{}, Envelope: &api.Envelope{Authorization: "apikey " + rootKey, Fabric: w.name}}
	err = w.service.Do(w.t.Context(), &r, func(ctx context.Context, r *api.Request) error {
		a, err := Of(w.service, r)
		if err == nil {
			out, err = verb(a, ctx)
		}
		return err
	})
	return out, err
}

// apply sends requests until the apply is complete. The setups can adjust the Application before each request.
func (w *fixture) apply(r Request, setups ...func(*Application)) (changes []definition.Change, err error) {
	for {
		out, err := request(w, func(a *Application, ctx context.Context) (Result, error) {
			a.budget = time.Hour // the machine's speed must not decide where a request ends
			for _, setup := range setups {
				setup(a)
			}
			return a.Apply(ctx, r)
		})
		if changes, r.Token = append(changes, out.Changes...), out.Token; err != nil || out.Done {
			return changes, err
		}
	}
}

func oneStepPerRequest(a *Application) { a.budget = 0 }

func (w *fixture) diff(r Request) Difference {
	w.t.Helper()
	d, err := request(w, func(a *Application, ctx context.Context) (Difference, error) { return a.Diff(ctx, r) })
	w.must(err)
	return d
}

// pull returns a definition that describes the current state of the fabric.
func (w *fixture) pull() *definition.Definition {
	w.t.Helper()
	d, err := request(w, (*Application).Pull)
	w.must(err)
	return d
}

func (w *fixture) status() Status {
	w.t.Helper()
	s, err := request(w, (*Application).Status)
	w.must(err)
	return s
}

func (w *fixture) json(text string) value.Value {
	w.t.Helper()
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	w.must(err)
	return v
}

func (w *fixture) declare(text string) Request {
	w.t.Helper()
	return Request{Definition: w.json(text), Secrets: map[string]string{"given": "a value of some length"}}
}

func (w *fixture) wantUnchanged(r Request) {
	w.t.Helper()
	if changes, err := w.apply(r); err != nil || len(changes) > 0 {
		w.t.Fatalf("applying %s changes %s: %v", r.Definition, encode(changes), err)
	}
}
