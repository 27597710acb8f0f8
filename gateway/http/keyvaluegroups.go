package http

import (
	"net/http"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch/command"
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

func (q *request) countKeyValueGroup() error { return q.countEntries(q.query.get(groupParameter)) }

func (q *request) listKeyValueGroups() error {
	p, err := q.page(pageDefault)
	if err != nil {
		return err
	}
	names, err := run(q, command.ListGroups{Collection: q.path.at(1), Range: p})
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
	_, err = run(q, command.RenameGroup{Collection: q.path.at(1), From: from, To: to})
	return q.named(q.path.at(1), err)
}
