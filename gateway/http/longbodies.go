package http

import (
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/gateway/http/jsonbody"
	"github.com/selvedge-db/selvedge/value"
)

// parseLong parses a long body. It notes the documents of an array that are too large in q.oversize.
func (q *request) parseLong(text []byte) (v value.Value, err error) {
	switch q.operation.ID {
	case "insertDocument", "insertDocuments", "replaceDocument", "replaceDocuments", "updateDocument", "updateDocuments",
		"insertVertex", "replaceVertex", "updateVertex", "insertEdge", "replaceEdge", "updateEdge":
		v, q.oversize, err = jsonbody.Parse(text, q.documentLimit())
	case "importRows": // its array is inside an object
		v, err = value.Parse(text, value.Limits{Bytes: len(text), Members: max(value.DefaultLimits.Members, len(text)/len(`"a":1,`))})
	default:
		v, _, err = jsonbody.Parse(text, 0)
	}
	if err != nil {
		return v, api.AsError(err)
	}
	return v, nil
}

// documentLimit returns the size above which no document of the request can succeed, or 0 if there is none.
func (q *request) documentLimit() int {
	if q.query.get("overwriteMode") == "ignore" || q.query.get("onDuplicate") == "ignore" {
		return 0
	}
	return q.call.DocumentLimit(q.api.Target.Collection)
}

// runWriteMany runs a bulk write. Its oversize documents are null, so they fail where they would have, and only need their own error.
func (q *request) runWriteMany(cmd command.WriteMany) ([]api.Item, error) {
	if len(q.oversize) > 0 && cmd.Atomic {
		e := api.AsError(q.oversize[0].Err)
		e.Index = q.oversize[0].Index
		return nil, e
	}
	done, err := run(q, cmd)
	if err != nil {
		return nil, err
	}
	for _, r := range q.oversize {
		done[r.Index].Err = api.AsError(r.Err)
	}
	return done, nil
}

// refusalAt returns the error of an element of an array, or nil.
func refusalAt(refused []jsonbody.Refusal, index int) *api.Error {
	if i, found := slices.BinarySearchFunc(refused, index, func(r jsonbody.Refusal, index int) int { return r.Index - index }); found {
		return api.AsError(refused[i].Err)
	}
	return nil
}
