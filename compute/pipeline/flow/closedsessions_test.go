package flow_test

import (
	"slices"
	"testing"
)

// An event that belongs to a closed session is late. Others behind the watermark still count.
func TestSessionsDoNotOverlap(t *testing.T) {
	t.Parallel()
	const program = `CREATE STREAM s (user STRING); INSERT INTO o SELECT user, count() AS n FROM s WINDOW SESSION(60 sec) GROUP BY user;`
	const ann, bob = `o{"n":1,"user":"ann"}`, `o{"n":1,"user":"bob"}`
	for _, c := range []struct {
		user   string
		second int64
		want   []string
		late   uint64
	}{
		{"ann", 30, []string{ann, bob}, 1},
		{"ann", 59, []string{ann, bob}, 1},
		{"ann", 60, []string{ann, ann, bob}, 0},
		{"cy", 30, []string{ann, `o{"n":1,"user":"cy"}`, bob}, 0},
	} {
		for _, language := range []string{"", "@App:language('2') "} {
			for start := int64(past); start < past+60_000; start += 7000 {
				run := newCellRun(t, compile(t, language+program), nil)
				rows := run.do(0, timedEvent(now, start, `{"user":"ann"}`), timedEvent(now, start+70_000, `{"user":"bob"}`))
				run.reopen()
				rows = append(rows, run.do(now+day, timedEvent(now, start+c.second*1000, `{"user":"`+c.user+`"}`))...)
				if !slices.Equal(rows, c.want) || run.Late != c.late || run.store.Len() > 0 {
					t.Fatalf("%s%s at %d s: %q, %d late, %d cells left", language, c.user, c.second, rows, run.Late, run.store.Len())
				}
			}
		}
	}
}
