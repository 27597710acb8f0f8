package reply

import (
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// Error converts a FunctionError, the JavaScript class that a function throws to choose its error reply, to an API error. name
// is the function's name.
func Error(name string, thrown *quickjs.Error) *errcode.Error {
	r := thrown.Reply
	data, err := value.Parse([]byte(r.Data), value.DefaultLimits)
	if err != nil || r.Status < 400 || r.Status > 599 {
		return errcode.Fail(errcode.FunctionFailed, "%s: %s; a FunctionError needs a status from 400 to 599, and data that a document could hold", name, thrown.Error())
	}
	e := errcode.Fail(errcode.FunctionError, "")
	e.Status, e.Message = r.Status, thrown.Message
	e.Function = value.Object(value.Member{Name: "code", Value: value.String(r.Code)}, value.Member{Name: "data", Value: data})
	return e
}
