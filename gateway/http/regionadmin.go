package http

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/value"
)

// Data residency rules may require that some rows, say those of EU customers, are stored only at certain locations. A region is such a
// named set of locations, with the rows that only they store. This file has the HTTP handlers that manage the regions of a fabric.

// regionAdminRequest is a request that lists or changes regions.
type regionAdminRequest struct {
	*request
	regions api.Regions
}

func forRegionAdmin(handler func(regionAdminRequest) error) func(*request) error {
	return func(q *request) error {
		return handler(regionAdminRequest{q, api.Regions{Service: q.server.service, Call: &q.call}})
	}
}

// regionValue encodes a region as a JSON object. "outside" says what locations outside the region may read. "public" lists the fields by
// which they may group aggregates of its rows, as in sales per country. "member" says whether this location is in the region.
func (q regionAdminRequest) regionValue(r *regional.Info) value.Value {
	text := func(s *string) value.Value { return value.String(*s) }
	v := value.Object(str("name", r.Name), member("locations", each(r.Locations, text)), str("outside", string(r.Outside)),
		member("public", each(q.regions.PublicFields(r), text)), member("urls", each(q.regions.URLs(r.Name), text)), member("member", value.Bool(r.Member)))
	if url := q.regions.SetURL(r); url != "" {
		return v.With("setUrl", value.String(url))
	}
	return v
}

func (q regionAdminRequest) sendRegion(status int, name string) error {
	info, err := q.regions.Get(name)
	if err != nil {
		return err
	}
	return q.result(status, q.regionValue(&info))
}

func (q regionAdminRequest) readSettings() (name string, _ regional.Change, err error) {
	var given struct {
		regional.Change
		Name string `json:"name"`
	}
	body, err := q.json()
	if err != nil {
		return "", given.Change, err
	}
	decoder := json.NewDecoder(strings.NewReader(body.String()))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&given); err != nil {
		return "", given.Change, api.Fail(api.BadParameter, "want name and outside (strings), and locations and public (arrays of strings): %.200v", err)
	}
	return given.Name, given.Change, nil
}

// listRegions answers with the regions and the placements: the rules that assign the rows of each collection or stream to regions.
func (q regionAdminRequest) listRegions() error {
	placements, err := json.Marshal(q.regions.Placements())
	if err != nil {
		return err
	}
	regions, err := q.regions.List()
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, member("result", each(regions, q.regionValue)), member("placements", value.Lazy(placements)))
}

func (q regionAdminRequest) getRegion() error { return q.sendRegion(http.StatusOK, q.path.at(1)) }

func (q regionAdminRequest) createRegion() error {
	name, settings, err := q.readSettings()
	if err == nil {
		err = q.regions.Create(q.ctx, name, settings)
	}
	if err != nil {
		return err
	}
	return q.sendRegion(http.StatusCreated, name)
}

func (q regionAdminRequest) updateRegion() error {
	name, change, err := q.readSettings()
	if err != nil {
		return err
	}
	if name != "" && name != q.path.at(1) {
		return api.Fail(api.BadParameter, "a region cannot be renamed, because its keys begin with its name")
	}
	if err := q.regions.Update(q.ctx, q.path.at(1), change); err != nil {
		return err
	}
	return q.getRegion()
}

func (q regionAdminRequest) dropRegion() error {
	force, err := q.query.flag("force", false)
	if err == nil {
		err = q.regions.Drop(q.ctx, q.path.at(1), force)
	}
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Bool(true))
}
