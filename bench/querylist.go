package bench

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// queryList runs the queries of standard input in turn. It also reports their mean number of rows, so that empty results are noticed.
func queryList(l *location, o Options) (Result, error) {
	const maxRows = 1000
	r, w := Result{Name: "query-list"}, queryRun{o, l.service}
	list, err := readQueries(os.Stdin)
	if err != nil {
		return r, err
	}
	total := 0
	for i := range list {
		rows, _, err := w.run(list[i].Text, list[i].Bind, maxRows)
		if err != nil {
			return r, fmt.Errorf("line %d: %w", i+1, err)
		}
		total += rows
	}
	r.set("rows", float64(total)/float64(len(list)))
	_, err = closedLoop(o, &r, func(i int64) error {
		q := &list[i%int64(len(list))]
		_, _, err := w.run(q.Text, q.Bind, maxRows)
		return err
	})
	return r, err
}

func readQueries(in io.Reader) (list []api.QueryRequest, err error) {
	lines, err := io.ReadAll(in)
	if err != nil {
		return nil, err
	}
	for line := range bytes.Lines(lines) {
		request, err := value.Parse(line, value.DefaultLimits)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", len(list)+1, err)
		}
		text, _ := request.Get("query")
		bind, _ := request.Get("bindVars")
		list = append(list, api.QueryRequest{Text: text.Str(), Bind: bind})
	}
	if len(list) == 0 {
		return nil, errors.New(`standard input is empty: write a line {"query": ..., "bindVars": ...} for each query`)
	}
	return list, nil
}
