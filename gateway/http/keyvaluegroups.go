package http

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

const groupParameter = "groupID"

// entryPage reads which entries of a key-value collection a listing asks for.
func (q *request) entryPage() (api.Page, error) {
	p, err := q.page(pageDefault)
	p.Group = q.query.get(groupParameter)
	return p, err
}

// groupToTruncate returns "" only if the caller means all entries. Elsewhere an empty or misspelt parameter counts as absent.
func (q *request) groupToTruncate() (string, error) {
	group := q.query.get(groupParameter)
	if group == "" && q.hr.Method == http.MethodDelete {
		return "", api.Fail(api.BadParameter, "groupID is missing: name the group to remove")
	}
	for part := range strings.SplitSeq(string(q.query), "&") {
		if name, _, _ := strings.Cut(part, "="); group == "" && strings.EqualFold(name, groupParameter) {
			return "", api.Fail(api.BadParameter, "%s names no group: write groupID=NAME, or leave it out to remove all entries", quote(part))
		}
	}
	return group, nil
}

func (q *request) countKeyValueGroup() error {
	n, err := q.server.service.KVCountGroup(q.ctx, &q.call, q.path.at(1), q.query.get(groupParameter))
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, str("name", q.path.at(1)), member("count", value.Int(n)))
}

func (q *request) listKeyValueGroups() error {
	p, err := q.page(pageDefault)
	if err != nil {
		return err
	}
	names, err := q.server.service.KVGroups(q.ctx, &q.call, q.path.at(1), p)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, textArray(names))
}

// groupKeyValues renames a group.
func (q *request) groupKeyValues() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	from, to := f.want("oldGroupID"), f.want("newGroupID")
	if f.err != nil {
		return f.err
	}
	return q.named(q.path.at(1), q.server.service.KVRenameGroup(q.ctx, &q.call, q.path.at(1), from, to))
}

// passGroup makes sure that the regions apply the group that a request names.
func (s *spreadRequest) passGroup() error {
	group := s.q.query.get(groupParameter)
	if group == "" {
		return nil
	}
	s.template.Query.Set(groupParameter, group) // net/url drops a parameter that contains a semicolon
	return s.rows.RequireGroups(s.q.ctx)
}

func (s *spreadRequest) listKeyValueGroups() error {
	p, err := s.q.page(pageDefault)
	if err != nil {
		return err
	}
	r := s.template
	r.Query.Del("offset")
	r.Query.Set("after", p.After)
	r.Query.Set("limit", strconv.Itoa(p.WithSkipped().Limit))
	names, err := s.regions.Names(s.q.ctx, r)
	if err != nil {
		return err
	}
	return s.q.result(http.StatusOK, textArray(p.OfNames(names)))
}

func (s *spreadRequest) groupKeyValues() (err error) {
	r := s.template
	if r.Body, err = s.q.read(); err != nil {
		return err
	}
	return s.q.named(s.rows.Name, s.regions.WriteEverywhere(s.q.ctx, r))
}
