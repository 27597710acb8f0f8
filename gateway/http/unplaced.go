package http

import (
	"math"
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/files"
	"github.com/selvedge-db/selvedge/value"
)

// unplacedRequest lists or removes unplaced rows. Such rows belong in a region (a child database that only some locations
// hold), but are left in the parent fabric, because their collection was concurrently created without a placement rule.
type unplacedRequest struct {
	q    *request
	rows api.UnplacedRows
}

func forUnplaced(handle func(unplacedRequest) error) func(*request) error {
	return func(q *request) error {
		return handle(unplacedRequest{q, api.UnplacedRows{Service: q.server.service, Call: &q.call, Collection: q.path.at(1)}})
	}
}

func (u unplacedRequest) list() error {
	offset, err := u.q.query.number("offset", 0, 0, math.MaxInt32)
	if err != nil {
		return err
	}
	page, err := u.rows.List(u.q.ctx, offset)
	if err != nil {
		return err
	}
	return u.q.result(http.StatusOK, value.Array(page...))
}

func (u unplacedRequest) file() error {
	ref := files.Ref{Collection: u.rows.Collection, Key: u.q.path.at(3), Name: u.q.path.at(4)}
	doc, err := u.rows.Get(ref.Key)
	if err != nil {
		return err
	}
	info, err := files.Find(&doc, ref.Name)
	if err != nil {
		return err
	}
	return fileRequest{u.q, files.Of(u.rows.Service, u.rows.Call), ref}.sendFile(info, true)
}

func (u unplacedRequest) place() error {
	done, err := u.rows.Place(u.q.ctx, u.q.query.get("in"))
	if err != nil {
		return err
	}
	return u.q.result(http.StatusOK, value.Object(member("placed", value.Int(done.Placed)), member("left", value.Int(done.Left)), member("reasons", textArray(done.Reasons))))
}

func (u unplacedRequest) remove() error {
	if err := u.rows.Remove(u.q.ctx); err != nil {
		return err
	}
	return u.q.ok(http.StatusOK)
}
