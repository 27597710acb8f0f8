package api

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/queryworker"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/value"
)

// QueryWorker is a saved query.
type QueryWorker = queryworker.Worker

// SaveRequest is a query to be saved. An empty Type is c8ql.
type SaveRequest struct {
	Name, Text, Type string
	Parameter        value.Value
}

func (s *Service) shelf(c *Call) queryworker.Shelf {
	return queryworker.Of(parentOf(c.Fabric), func(text string) ([]string, error) {
		parsed, err := s.queries.Parse(text)
		if err != nil {
			return nil, err
		}
		return parsed.BindVars, nil
	})
}

// language refuses queries in others than C8QL.
func language(kind string) error {
	switch kind {
	case "", queryworker.Language:
		return nil
	case "sql":
		return Fail(NotAvailable, "query workers of type sql; c8ql is there")
	}
	return Fail(BadParameter, "type %s: want c8ql", quote(kind))
}

// workerError gives errors of query workers their rows.
func workerError(err error) *Error {
	var own *queryworker.Error
	if !errors.As(err, &own) {
		return AsError(err)
	}
	switch own.Reason {
	case queryworker.NotFound:
		return Fail(QueryWorkerNotFound, "%s", own.Text)
	case queryworker.Exists:
		return Fail(QueryWorkerExists, "%s", own.Text)
	case queryworker.BadName:
		return Fail(BadName, "%s", own.Text).
			WithHelp("Choose a name that follows the rule in the message.")
	}
	return Fail(BadParameter, "%s", own.Text)
}

// SaveQuery keeps a query under a new name.
func (s *Service) SaveQuery(ctx context.Context, c *Call, r *SaveRequest) (QueryWorker, error) {
	w := QueryWorker{Name: r.Name, Text: r.Text, Parameter: r.Parameter, User: c.Identity.User}
	if err := language(r.Type); err != nil {
		return w, err
	}
	seen, err := s.shelf(c).Save(ctx, &w)
	if err != nil {
		return w, workerError(err)
	}
	c.saw(seen)
	return w, nil
}

// SavedQueries lists the query workers of the fabric by name that the caller may read.
func (s *Service) SavedQueries(ctx context.Context, c *Call) ([]QueryWorker, error) {
	list, err := s.shelf(c).All(ctx)
	if err != nil {
		return nil, AsError(err)
	}
	c.saw(c.Fabric.Seen())
	return slices.DeleteFunc(list, func(w QueryWorker) bool { return !readsWorker(c, w.Name) }), nil
}

// SavedQuery gives one query worker.
func (s *Service) SavedQuery(ctx context.Context, c *Call, name string) (QueryWorker, error) {
	w, err := s.shelf(c).Find(ctx, name)
	if err != nil {
		return w, workerError(err)
	}
	c.saw(c.Fabric.Seen())
	return w, nil
}

// ChangeQuery sets the text, the defaults, or both, of a query worker.
func (s *Service) ChangeQuery(ctx context.Context, c *Call, name, kind string, text *string, parameter *value.Value) (QueryWorker, error) {
	if err := language(kind); err != nil {
		return QueryWorker{}, err
	}
	if err := mayEditQuery(c, name, s.Now()); err != nil {
		return QueryWorker{}, err
	}
	shelf := s.shelf(c)
	if c.RequireAdmin() != nil {
		shelf = shelf.ForEditor(c.Identity.User)
	}
	w, seen, err := shelf.Change(ctx, name, text, parameter)
	if err != nil {
		return w, workerError(err)
	}
	c.saw(seen)
	return w, nil
}

// RemoveQuery forgets a query worker.
func (s *Service) RemoveQuery(ctx context.Context, c *Call, name string) error {
	seen, err := s.shelf(c).Remove(ctx, name)
	if err != nil {
		return workerError(err)
	}
	c.saw(seen)
	return nil
}

// RunQuery runs a query worker with parameters over its defaults.
func (s *Service) RunQuery(ctx context.Context, c *Call, name string, r *QueryRequest) (Batch, error) {
	f := c.Fabric
	switchedAt := changeset.SwitchedAt(f)
	w, err := s.SavedQuery(ctx, c, name)
	if err != nil {
		return Batch{}, err
	}
	if c.request != nil && c.joined == nil && !c.InFunction && c.IsOutdated() { // the text may be of a later version than the rights
		if err := c.Readmit(ctx); err != nil {
			return Batch{}, err
		}
		return s.RunQuery(ctx, c, name, r)
	}
	if switchedAt == 0 || c.joined != nil {
		return runSaved(ctx, s, c, &w, r)
	}
	c.AwaitSwitchedViews(ctx, s)
	// The text must not commit under the schemas of a later version of its application.
	errReplaced, first := Fail(Overloaded, "the query %s is being replaced", quote(name)), *r
	b, err := runSaved(fabric.WithFence(ctx, func(context.Context) (int64, error) {
		if changeset.SwitchedAt(f) != switchedAt {
			return 0, errReplaced
		}
		return 0, nil
	}), s, c, &w, &first)
	if err != nil && changeset.SwitchedAt(f) != switchedAt && (AsError(err).Code == Overloaded || AsError(err).Code == SchemaViolated) {
		return s.RunQuery(ctx, c, name, r)
	}
	return b, err
}

func runSaved(ctx context.Context, s *Service, c *Call, w *QueryWorker, r *QueryRequest) (Batch, error) {
	name := w.Name
	if k := r.Bind.Kind(); k != value.KindNull && k != value.KindObject {
		return Batch{}, Fail(BadParameter, "bindVars is %s, want an object", k)
	}
	r.Text, r.ownBind, r.Bind, r.worker = w.Text, r.Bind, w.Bind(r.Bind), name
	if !readsWorker(c, name) {
		r.Options.Profile = 0 // it shows the plan
	}
	b, err := s.Query(ctx, c, r)
	if err != nil && !readsWorker(c, name) {
		err = untoldQuery(name, AsError(err))
	}
	return b, err
}

// readsWorker tells whether the caller may read the text of a query worker.
func readsWorker(c *Call, worker string) bool { return c.Rights.Worker(worker).Has(policy.Read) }

// untoldQuery is the error of a query worker for who may run it and not read it: it tells nothing of the text.
func untoldQuery(worker string, e *Error) *Error {
	var of *query.Error
	switch {
	case e.Code == CollectionNotFound, e.Code == Forbidden:
		return Fail(Forbidden, "the query worker %s touches a collection to which you have no right", quote(worker))
	case errors.As(e.Unwrap(), &of):
		out := *e
		out.Message = errcode.Lookup(e.Code).Text + ": the query worker " + quote(worker) + " failed; who may read it can run its query and see why"
		return out.WithCause(nil)
	}
	return e
}

// ImportQueries saves many query workers, each alone. Wrong says which failed and why.
func (s *Service) ImportQueries(ctx context.Context, c *Call, list []SaveRequest) (created int, wrong []*Error, err error) {
	if len(list) > s.limits.Page {
		return 0, nil, Fail(BadParameter, "%d queries: at most %d", len(list), s.limits.Page)
	}
	for i := range list {
		if _, err := s.SaveQuery(ctx, c, &list[i]); err != nil {
			if ctx.Err() != nil {
				return created, wrong, AsError(ctx.Err())
			}
			e := *AsError(err)
			e.Message = "query " + strconv.Itoa(i+1) + " (" + list[i].Name + "): " + e.Message
			wrong = append(wrong, &e)
			continue
		}
		created++
	}
	return created, wrong, nil
}
