package query

import "github.com/selvedge-db/selvedge/query/exec"

// Result is the whole outcome of a query. Its JSON form is stored for repeats of the query.
type Result struct {
	Rows     []string  `json:"rows"` // each is a JSON text
	Stats    Stats     `json:"stats"`
	Warnings []Warning `json:"warnings,omitempty"`
}

// Result returns the outcome of a finished query before any row is fetched, or nil if the rows exceed maxBytes.
func (x *Execution) Result(maxBytes int) *Result {
	out := &Result{Stats: x.Stats(), Warnings: x.Warnings()}
	for i := range x.buffer.parts {
		part := &x.buffer.parts[i]
		if maxBytes -= len(part.JSON); maxBytes < 0 {
			return nil
		}
		for row, end := range part.Ends {
			out.Rows = append(out.Rows, string(part.JSON[start(part, row):end]))
		}
	}
	return out
}

// Replay returns a finished execution with the given outcome.
func Replay(r *Result) *Execution {
	var part exec.Text
	for _, row := range r.Rows {
		part.JSON = append(append(part.JSON, row...), ',')
		part.Ends = append(part.Ends, len(part.JSON)-1)
	}
	x := &Execution{done: true, replayed: r}
	if len(r.Rows) > 0 {
		x.buffer = buffer{parts: []exec.Text{part}, rows: int64(len(r.Rows))}
	}
	return x
}
