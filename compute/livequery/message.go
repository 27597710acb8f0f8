package livequery

import (
	"strconv"

	"github.com/selvedge-db/selvedge/compute/live"
)

// Message is an update for the client of a live query. The first has the whole result in Rows, unless the query resumes.
// Later ones have Changes.
type Message struct {
	Whole   bool // the message has the complete result, not changes
	Rows    []string
	Changes []live.Splice
}

// AppendJSON appends the message as it goes to clients.
func (m *Message) AppendJSON(dst []byte) []byte {
	if m.Whole {
		return append(appendRows(append(dst, `{"result":`...), m.Rows), '}')
	}
	dst = append(dst, `{"changes":[`...)
	for i, c := range m.Changes {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = strconv.AppendInt(append(dst, `{"at":`...), int64(c.At), 10)
		dst = strconv.AppendInt(append(dst, `,"remove":`...), int64(c.Remove), 10)
		dst = append(appendRows(append(dst, `,"insert":`...), c.Insert), '}')
	}
	return append(dst, "]}"...)
}

func appendRows(dst []byte, rows []string) []byte {
	dst = append(dst, '[')
	for i, row := range rows {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, row...)
	}
	return append(dst, ']')
}
