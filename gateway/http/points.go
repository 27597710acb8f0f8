package http

import (
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/value"
)

// insertPoints answers POST /timeseries/C: points in columns. The body is an object,
// or an array of them, with the fields that name a series as they are, and the
// time and the values as arrays.
func (q *request) insertPoints() error {
	if err := q.unconditional(); err != nil {
		return err
	}
	sync, err := q.sync()
	if err != nil {
		return err
	}
	body, err := q.json()
	if err != nil {
		return err
	}
	documents := []value.Value{body}
	if body.Kind() == value.KindArray {
		documents = body.Items()
	}
	done, err := run(q, command.InsertPoints{Collection: q.path.at(1), Series: documents, Sync: sync})
	if err != nil {
		return err
	}
	return q.ok(written(api.OpInsert, sync), member("points", value.Int(int64(done.Points))), str("_rev", done.Rev))
}
