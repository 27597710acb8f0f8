package matview

import (
	"context"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/compute/materialized"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/value"
)

// start waits for the tenant's share of the processor and starts a query. Unless it fails, the caller must call end.
func (v *view) start(ctx context.Context, r query.Request) (run *query.Execution, end func(), err error) {
	turn, release := v.views.cfg.Turn(ctx)
	r.Turn = turn
	if run, err = v.views.cfg.Queries.Start(ctx, r); err != nil {
		release(0)
		return nil, nil, err
	}
	return run, func() {
		charged := run.Settled()
		_ = run.Close() // closing only frees memory
		release(charged)
	}, nil
}

// evaluate runs a query of the plan over a list. Such a query reads no collection.
func (v *view) evaluate(ctx context.Context, text, parameter string, list []value.Value) ([]value.Value, error) {
	if len(list) == 0 {
		return nil, nil
	}
	c := &v.views.cfg
	run, end, err := v.start(ctx, query.Request{Text: text, Bind: value.Object(value.Member{Name: parameter, Value: value.OwnItems(list)}), Fabric: c.Area,
		Store: v.views.visibleStore, Access: func(collection string, _ bool) error {
			return fmt.Errorf("the upkeep of a materialized query reads %s", collection)
		}})
	if err != nil {
		return nil, err
	}
	defer end()
	n, _ := run.Count()
	rows, _, err := run.Values(ctx, int(n))
	return rows, err
}

// contributions computes the contribution of each document, by key.
func (v *view) contributions(ctx context.Context, docs []document) (map[string][][]value.Value, error) {
	var list []value.Value
	for _, d := range docs {
		if d.text != nil {
			list = append(list, value.Lazy(d.text))
		}
	}
	rows, err := v.evaluate(ctx, v.plan.ContributionQuery, materialized.Documents, list)
	if err != nil {
		return nil, err
	}
	out := map[string][][]value.Value{}
	for _, row := range rows {
		items := row.Items()
		key := items[0].Str()
		out[key] = append(out[key], items)
	}
	return out, nil
}

// isDocumentError reports whether the content of a document caused an error, so that skipping the document helps.
func isDocumentError(err error) bool {
	var queryErr *query.Error
	if errors.As(err, &queryErr) {
		return queryErr.Number != query.NumberBusy && queryErr.Number != query.NumberKilled && queryErr.Number != query.NumberInternal
	}
	return errors.Is(err, errTooManyRows) || errors.Is(err, errState)
}
